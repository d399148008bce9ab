package bulk

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/google/uuid"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

// sentPut is an attempt of a write.
type sentPut struct {
	Key   string `json:"idempotency_key"`
	since string
}

// failingPuts returns a client whose first writes fail with these outcomes, and a list of all attempts. Reads fail as long as writes do.
func failingPuts(t *testing.T, c *client.Client, outcomes ...string) (*client.Client, *[]sentPut) {
	var sent []sentPut
	return throughProxy(t, c, func(w http.ResponseWriter, r *http.Request, body []byte, node http.Handler) {
		earlier := len(sent)
		if bytes.Contains(body, []byte(`"op":"put"`)) {
			put := sentPut{since: r.URL.Query().Get("since")}
			if err := json.Unmarshal(body, &put); err != nil {
				t.Error(err)
			}
			sent = append(sent, put)
		}
		if r.URL.Path != "/batch" || earlier >= len(outcomes) {
			node.ServeHTTP(w, r)
		} else if !answerGets(w, body, unavailable) {
			fmt.Fprintf(w, `{"status":503,"problem":{"type":"urn:dunlin:problem:quorum-unavailable","outcome":%q}}`, outcomes[earlier])
		}
	}), &sent
}

func recordWithID(bucket, value string) Record {
	r := textRecord(bucket, "k", value)
	r.ID, r.Once = "line 1", true
	return r
}

func TestARefusedLWWWriteGetsAKeyWithATime(t *testing.T) {
	c := testnode.Start(t)
	setProperties(t, c.Bucket("b"), client.Properties{"conflict": "lww"})
	down, sent := failingPuts(t, c, "none")
	var notes []string
	writeAll(t, down, WriterOptions{Existing: NoSiblings, Note: func(s string) { notes = append(notes, s) }}, recordWithID("b", "v"))
	wantTexts(t, c.Bucket("b"), map[string]string{"k": "v"})
	puts := *sent
	if len(puts) != 2 || puts[0].Key != digest([]byte("line 1")) || len(puts[1].Key) != 36 || uuid.MustParse(puts[1].Key).Version() != 7 {
		t.Errorf("sent %v", puts)
	}
	if !slices.Contains(notes, degradedWrites("b")) {
		t.Errorf("notes: %q", notes)
	}
}

// The whole cluster is unavailable during a record's read and its write, and then returns. The record must get its checks after all.
func TestAShortOutageEndsInNoUncheckedWrite(t *testing.T) {
	c, opt := testnode.Start(t), WriterOptions{Existing: NoSiblings}
	writeAll(t, c, opt, textRecord("siblings", "k", "other"))
	down, _ := failingPuts(t, c, "none")
	if r := writeAll(t, down, opt, recordWithID("siblings", "v"))["k"]; !errors.Is(r.Err, ErrOtherValue) {
		t.Errorf("%+v", r)
	}
	wantTexts(t, c.Bucket("siblings"), map[string]string{"k": "other"})

	setProperties(t, c.Bucket("lww"), client.Properties{"conflict": "lww"})
	writeAll(t, c, opt, recordWithID("lww", "v"), textRecord("lww", "k", "newer"))
	down, _ = failingPuts(t, c, "none", "none")
	writeAll(t, down, opt, recordWithID("lww", "v"))
	wantTexts(t, c.Bucket("lww"), map[string]string{"k": "newer"})
}

func TestAWriteWithAnUnknownOutcomeIsRepeatedWithSince(t *testing.T) {
	down, sent := failingPuts(t, testnode.Start(t), "indeterminate", "none")
	writeAll(t, down, WriterOptions{Existing: Replace}, textRecord("b", "k", "v"))
	if key := (*sent)[0].Key; !slices.Equal(*sent, []sentPut{{key, ""}, {key, "0"}, {key, "0"}}) {
		t.Errorf("sent %v", *sent)
	}
}

func TestAStrictBucketGetsNoUncheckedWrite(t *testing.T) {
	c := testnode.Start(t)
	setProperties(t, c.Bucket("b"), client.Properties{"sloppy": false})
	down, sent := failingPuts(t, c, "none")
	r := writeAll(t, down, WriterOptions{Existing: Replace, SkipUnreadable: true}, textRecord("b", "k", "v"))["k"]
	if !errors.Is(r.Err, ErrReplicaAway) || len(*sent) > 0 {
		t.Errorf("%+v; sent %v", r, *sent)
	}
}

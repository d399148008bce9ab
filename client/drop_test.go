package client

import (
	"fmt"
	"log"
	"net/http"
	"strings"
	"testing"
)

// answering returns a bucket whose node gives these answers in turn.
func answering(t *testing.T, answers ...string) *Bucket {
	return scripted(t, Options{}, []string{"a"}, func(*http.Request) (*http.Response, error) {
		body, status := answers[0], http.StatusOK
		switch answers = answers[1:]; {
		case body == "refused":
			status = http.StatusForbidden
		case len(answers) > 0:
			status = http.StatusAccepted
		}
		return reply(status, body), nil
	}).Bucket("b")
}

func TestAnIncompleteDeleteIsReportedOnce(t *testing.T) {
	const first = `{"deleted":1,"next":"k","incomplete":true,"missing":["n3","n4"]}`
	for _, c := range []struct {
		answers []string
		want    string // the calls of Incomplete
	}{
		{[]string{`{"deleted":1}`}, "[]"},
		{[]string{`{"deleted":1,"missing":["n2"]}`}, "[]"}, // only the reset of the properties is unconfirmed
		{[]string{`{"deleted":1,"incomplete":true}`}, "[[]]"},
		{[]string{first, `{"deleted":1}`}, "[[n3 n4]]"},
		{[]string{first, `{"deleted":1,"incomplete":true,"missing":["n2","n3"]}`}, "[[n2 n3 n4]]"},
		{[]string{first, "refused"}, "[]"},
	} {
		var ofRange, ofDrop [][]string
		_, err := answering(t, c.answers...).DeleteRange(t.Context(), DeleteRange{
			Prefix: "k", Incomplete: func(missing []string) { ofRange = append(ofRange, missing) },
		})
		_, _ = answering(t, c.answers...).Drop(t.Context(), Drop{Incomplete: func(missing []string) { ofDrop = append(ofDrop, missing) }})
		if fmt.Sprint(ofRange) != c.want || fmt.Sprint(ofDrop) != c.want || (err != nil) != (c.answers[len(c.answers)-1] == "refused") {
			t.Errorf("%s: %v and %v, %v; want %s", c.answers, ofRange, ofDrop, err, c.want)
		}
	}
}

func TestAnIncompleteDeleteIsLoggedWithoutACallback(t *testing.T) {
	var logged strings.Builder
	defer log.SetOutput(log.Writer())
	log.SetOutput(&logged) // the default logger of slog writes there
	n, err := answering(t, `{"deleted":1,"incomplete":true,"missing":["n3"]}`).Drop(t.Context(), Drop{})
	if n != 1 || err != nil || strings.Count(logged.String(), "WARN") != 1 || !strings.Contains(logged.String(), "n3") {
		t.Errorf("%d, %v, %q", n, err, &logged)
	}
}

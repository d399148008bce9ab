package backup

import (
	"errors"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

func TestABucketBeyondItsQuotaIsRestored(t *testing.T) {
	from, to := testnode.Start(t), testnode.Start(t)
	put(t, from.Bucket("b"), "k", "v", client.Write{})
	configure(t, from, "b", client.Properties{"max_size": 1})
	b := configure(t, to, "b", client.Properties{"max_size": 2})
	opt := RestoreOptions{Existing: Refuse, Observer: Observer{Note: func(string) {}, Begin: func(int64) {}, Progress: func(Totals) {
		if limit := must(b.Usage(t.Context())).MaxSize; limit != "" {
			t.Errorf("the keys are written under a quota of %s", limit)
		}
	}}}
	if res, err := Restore(t.Context(), to, save(t, from), opt); err != nil || shortfalls(res) != "" {
		t.Fatalf("%v, %s", err, shortfalls(res))
	}
	if u := must(b.Usage(t.Context())); u.Keys != 1 || u.MaxSize != "1B" || !u.Full {
		t.Errorf("restored: %+v", u)
	}
	poll.Eventually(t, time.Minute, "the quota applies", func() bool {
		_, err := b.Create(t.Context(), []byte("v"), client.Write{})
		return errors.Is(err, client.ErrQuota) && !errors.Is(err, client.ErrOutcomeUnknown)
	})
}

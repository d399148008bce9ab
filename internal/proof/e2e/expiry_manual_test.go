package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// TestRecipesThatExpire runs the rate limiter and the login of docs/types.md from the text. TestTutorial compares their answers.
// This test checks what happens to the expiry, also with a shorter ttl than the text has.
func TestRecipesThatExpire(t *testing.T) {
	tier.Heavy(t)
	t.Parallel()
	need(t, "curl", installed("curl"))
	m := strongManual{reader: &reader{t: t, dir: t.TempDir(), base: freeBlock(t)}}
	if err := os.Symlink(binary, filepath.Join(m.dir, "dunlin")); err != nil {
		t.Fatal(err)
	}
	m.follow(step{command: "./dunlin dev"})
	var err error
	if m.c, err = client.New([]string{fmt.Sprintf("http://127.0.0.1:%d", m.base+1)}, client.Options{}); err != nil {
		t.Fatal(err)
	}
	defer m.c.Close()
	m.rateLimiter()
	m.expiringLogin()
}

// expiryOf returns when a key expires, in Unix milliseconds.
func (m strongManual) expiryOf(bucket, key string) int64 {
	m.t.Helper()
	o, err := m.c.Bucket(bucket).Get(m.t.Context(), key, client.Read{})
	if err != nil || o.Siblings[0].Expires.IsZero() {
		m.t.Fatalf("%s/%s has no expiry: %+v, %v", bucket, key, o, err)
	}
	return o.Siblings[0].Expires.UnixMilli()
}

// rateLimiter hits a key without a pause. Each form of the hit must let the window end all the same.
func (m strongManual) rateLimiter() {
	steps := m.recipe("docs/types.md", "A rate limiter")
	m.asPrinted(steps[:1])
	for i, hit := range steps[1:] {
		hit.command = strings.NewReplacer("1m", "500ms", "ann", fmt.Sprint("user", i)).Replace(hit.command)
		counted, hits := false, 0
		poll.Eventually(m.t, patience, "counting from 1 again, by "+hit.command, func() error {
			hits++
			next := hit // with an Idempotency-Key of its own
			next.command = strings.Replace(hit.command, "hit-", fmt.Sprint("hit-", hits, "-"), 1)
			got, err := m.do(stepWorks, next)
			words := strings.Fields(got)
			if err != nil || len(words) == 0 {
				m.t.Fatalf("%s: %q, %v", hit.where, got, err)
			}
			first := words[len(words)-1] == "1"
			if first && counted {
				return nil
			}
			counted = true
			return fmt.Errorf("the answer is %s", got)
		})
	}
}

func (m strongManual) expiringLogin() {
	steps := m.recipe("docs/types.md", "A login that expires")
	if len(steps) != 5 {
		m.t.Fatalf("the recipe has %d commands; want the bucket, the login, a change, a renewal and the logout", len(steps))
	}
	login, change, renewal, logout := steps[1], steps[2], steps[3], steps[4]
	refused := func(when string) {
		for _, s := range []step{change, renewal} {
			s.answer = `{…"status":412…}`
			m.asPrinted([]step{s})
		}
		if o, err := m.c.Bucket("logins").Get(m.t.Context(), "f3a9", client.Read{}); err == nil {
			m.t.Errorf("%s, the login is back: %+v", when, o.Siblings)
		}
	}
	m.asPrinted(steps[:2])
	end := m.expiryOf("logins", "f3a9")
	if m.asPrinted([]step{change}); m.expiryOf("logins", "f3a9") != end {
		m.t.Error("a change has moved the end of the login")
	}
	if m.asPrinted([]step{renewal}); m.expiryOf("logins", "f3a9") <= end {
		m.t.Error("a renewal has not moved the end of the login")
	}
	m.asPrinted([]step{logout})
	refused("after the logout")

	login.command = strings.NewReplacer("f3a9", "f3a9?ttl=1ms", "login-1", "login-2").Replace(login.command)
	m.asPrinted([]step{login})
	poll.Eventually(m.t, patience, "expired", func() error {
		if _, err := m.c.Bucket("logins").Get(m.t.Context(), "f3a9", client.Read{}); err == nil {
			return fmt.Errorf("the login of %s", login.where)
		}
		return nil
	})
	refused("after its end")
}

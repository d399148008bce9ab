package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// typeIsRefused checks that the first node gives no bucket a type, and names the members that run the older program.
func (u *upgrade) typeIsRefused(older string) {
	u.t.Helper()
	refusal := expect(u.t, http.StatusBadRequest, "PUT", u.nodes[0].url("/buckets/views"), `{"type":"counter"}`)
	if !strings.Contains(refusal, " "+older+" first") {
		u.t.Errorf("the refusal does not name just %s: %s", older, refusal)
	}
}

// count adds 1 to a counter through each node, which must then show the total.
func (u *upgrade) count(total int, through ...*process) {
	u.t.Helper()
	for _, p := range through {
		poll.Eventually(u.t, time.Minute, p.name+" knows the type", func() error {
			_, body, err := try(u.t.Context(), "GET", p.url("/buckets/views"), "")
			if err == nil && !strings.Contains(body, `"type":"counter"`) {
				err = fmt.Errorf("the properties are %s", body)
			}
			return err
		})
		expect(u.t, http.StatusOK, "POST", p.url("/kv/views/home?add=1&w=all&r=all"), "")
	}
	for _, p := range through {
		if got := expect(u.t, http.StatusOK, "GET", p.url("/kv/views/home"), ""); got != fmt.Sprint(total) {
			u.t.Errorf("%s counts %q, want %d", p.name, got, total)
		}
	}
}

package lastbackup

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/testnet"
)

// start runs node i, whose clock is ahead by some time.
func start(t *testing.T, net *testnet.Network, i int, ahead time.Duration) *Registry {
	r, err := New(net.Deps(i), func() time.Time { return time.Now().Add(ahead) })
	if err != nil {
		t.Fatal(err)
	}
	net.Serve(i, r.Handlers())
	r.Start()
	t.Cleanup(r.Close)
	return r
}

func report(t *testing.T, r *Registry, age time.Duration) {
	t.Helper()
	if err := r.Report(t.Context(), age); err != nil {
		t.Fatal(err)
	}
}

func wantBegun(t *testing.T, want time.Time, nodes ...*Registry) {
	t.Helper()
	for i, r := range nodes {
		if got := r.Begun(); !got.Equal(want) {
			t.Errorf("node %d has %v, want %v", i+1, got, want)
		}
	}
}

// Node 3 misses the report and restarts, and node 4 runs an older program.
func TestEveryNodeLearnsAndKeepsTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := testnet.New(4)
		net.Serve(4, nil)
		a, b, c := start(t, net, 1, 0), start(t, net, 2, 0), start(t, net, 3, 0)
		wantBegun(t, time.Time{}, a, b, c)
		net.Cut(true, 3)
		begun := time.Now().Add(-time.Hour)
		report(t, a, time.Hour)
		wantBegun(t, begun, a, b)
		net.Heal()
		time.Sleep(5 * time.Minute)
		report(t, b, 48*time.Hour) // an old backup that was continued
		wantBegun(t, begun, a, b, c)
		c.Close()
		net.Cut(true, 3)
		wantBegun(t, begun, start(t, net, 3, 0))
	})
}

// A time in the future would silence the alert until then.
func TestTheNextReportCorrectsAWrongClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := testnet.New(2)
		wrong, right := start(t, net, 1, 365*24*time.Hour), start(t, net, 2, 0)
		report(t, wrong, 0)
		report(t, right, 0)
		begun := time.Now()
		time.Sleep(time.Minute)
		wantBegun(t, begun, wrong, right)
	})
}

func FuzzParse(f *testing.F) {
	f.Add(record{2, 1}.Bytes())
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := parse(b); err == nil {
			if again, err := parse(r.Bytes()); err != nil || again != r {
				t.Errorf("%v became %v, %v", r, again, err)
			}
		}
	})
}

package vclock

import (
	"math/rand/v2"
	"testing"

	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// Under lww, no write and no merge lowers the stamp of a replica's winner, however late the write and whatever has expired.
func TestTheWinnerNeverGoesBack(t *testing.T) {
	for seed := range tier.AllSeeds(3000) {
		rnd := rand.New(rand.NewPCG(seed, 0))
		a, b, c := three()
		var held []Write
		for step := range 40 {
			n, other := a, b
			switch rnd.IntN(3) {
			case 1:
				n, other = b, c
			case 2:
				n, other = c, a
			}
			d := []int64{0, 1, 1000, 2 * RetryWindow.Milliseconds()}[rnd.IntN(4)]
			a.now, b.now, c.now = a.now+d, b.now+d, c.now+d
			before := n.rec.latest(1 << 60)
			switch op := rnd.IntN(4); {
			case op == 0:
				n.absorb(other.rec.Object)
			case op == 1:
				w := retry(byte(rnd.IntN(6)), "v")
				w.LastWriteWins, w.Expiry = true, int64(rnd.IntN(2))*(n.now+500)
				if rnd.IntN(2) == 0 {
					w.Context = other.rec.Answer(n.now, true).Context
				}
				if held = append(held, w.After(other.rec.Object, n.now)); rnd.IntN(2) == 0 {
					held[len(held)-1] = Write{LastWriteWins: true, Expiry: w.Expiry, Context: w.Context}
				}
			case len(held) > 0:
				m := n.minter()
				m.Limits = DefaultLimits(1 << 20)
				if got, err := m.Mint(n.rec, held[rnd.IntN(len(held))]); err == nil {
					n.rec = got.Record
				}
			}
			if after := n.rec.latest(1 << 60); after < before {
				t.Fatalf("seed %d, step %d: the winner went from %d back to %d", seed, step, before, after)
			}
		}
	}
}

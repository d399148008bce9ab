package cluster

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/ring"
)

// awaitAble waits until all nodes say the same of CapRetries, and name the same members that lack it.
func (w *world) awaitAble(want bool, lacking []ring.NodeID, nodes ...*Cluster) {
	w.t.Helper()
	poll.Eventually(w.t, time.Minute, "all agree on who can merge retries", func() bool {
		return !slices.ContainsFunc(nodes, func(c *Cluster) bool {
			return c.Able(CapRetries) != want || !slices.Equal(c.Lacking(CapRetries), lacking)
		})
	})
}

// restart runs a node again on its directory, as a program that has all capabilities, or as an older one.
func (w *world) restart(cfg *Config, c *Cluster, addr string, older bool) *Cluster {
	w.t.Helper()
	w.kill(c)
	cfg.Fresh, cfg.Hide = false, 0
	if older {
		cfg.Hide = AllCapabilities
	}
	return w.start(*cfg, addr)
}

func TestAClusterIsAbleOnceItsLastMemberIsUpgraded(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		w.awaitAble(true, nil, n...)
		c := []ring.NodeID{nodeID("c")}
		n[2] = w.restart(&cfgs[2], n[2], addrOf(3), true)
		w.awaitAble(false, c, n...)
		n[1] = w.restart(&cfgs[1], n[1], addrOf(2), false)
		w.awaitAble(false, c, n...)
		n[2] = w.restart(&cfgs[2], n[2], addrOf(3), false)
		w.awaitAble(true, nil, n...)
	})
}

func TestCapabilitiesOfAMemberThatIsDownAreRemembered(t *testing.T) {
	for _, older := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, n := w.abc()
			n[2] = w.restart(&cfgs[2], n[2], addrOf(3), older)
			var lacking []ring.NodeID
			if older {
				lacking = []ring.NodeID{nodeID("c")}
			}
			w.awaitAble(!older, lacking, n...)
			time.Sleep(2 * time.Second) // what peers say is written once a second
			w.kill(n[2])
			poll.Eventually(w.t, time.Minute, "c is known to be down", func() bool {
				return !n[0].Alive(nodeID("c")) && !n[1].Alive(nodeID("c"))
			})
			w.awaitAble(!older, lacking, n[:2]...)
			n[0] = w.restart(&cfgs[0], n[0], addrOf(1), false)
			w.awaitAble(!older, lacking, n[:2]...)
		})
	}
}

// The peer's connection comes before gossip's news of its restart, and the older program may ask for anything over it.
func TestARestartVoidsWhatWasKnownBeforeGossipTells(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		w.awaitAble(true, nil, n...)
		w.kill(n[2])
		cfgs[2].Fresh, cfgs[2].Hide = false, AllCapabilities
		again, err := New(cfgs[2])
		if err != nil {
			t.Fatal(err)
		}
		poll.Eventually(w.t, time.Minute, "c is known to be down", func() bool { return !n[0].Alive(nodeID("c")) })
		if !n[0].Able(CapRetries) {
			t.Fatal("forgotten because it is down")
		}
		if err := n[0].Verify(nodeID("c"), again.Hello()); err != nil {
			t.Fatal(err)
		}
		if n[0].Able(CapRetries) {
			t.Fatal("a program that nobody has heard of is taken for the former one")
		}
		time.Sleep(2 * time.Second)
		n[0] = w.restart(&cfgs[0], n[0], addrOf(1), false)
		if n[0].Able(CapRetries) {
			t.Fatal("the former program was remembered")
		}
	})
}

func TestARestartingMemberIsNotOutdated(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		w.awaitAble(true, nil, n...)
		w.kill(n[2])
		cfgs[2].Fresh, cfgs[2].Hide = false, CapKeepTTL
		again, err := New(cfgs[2])
		if err != nil {
			t.Fatal(err)
		}
		poll.Eventually(w.t, time.Minute, "c is known to be down", func() bool { return !n[0].Alive(nodeID("c")) })
		if err := n[0].Verify(nodeID("c"), again.Hello()); err != nil {
			t.Fatal(err)
		}
		if got := n[0].Outdated(CapKeepTTL); got != nil || n[0].Able(CapKeepTTL) {
			t.Fatalf("before gossip names its program: outdated %v, able %t", got, n[0].Able(CapKeepTTL))
		}
		n[2] = w.start(cfgs[2], addrOf(3))
		poll.Eventually(w.t, time.Minute, "all know that c is outdated", func() bool {
			want := []ring.NodeID{nodeID("c")}
			return !slices.ContainsFunc(n, func(c *Cluster) bool { return !slices.Equal(c.Outdated(CapKeepTTL), want) })
		})
	})
}

func TestAnOlderProgramThatJoinsOrReplacesCounts(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, n := w.abc()
		w.awaitAble(true, nil, n...)
		old := w.config("d", abc)
		old.Hide = AllCapabilities
		d := w.start(old, addrOf(4))
		w.awaitReady(time.Minute, d)
		w.awaitAble(false, []ring.NodeID{nodeID("d")}, append(n, d)...)
		poll.Eventually(w.t, time.Minute, "a program without any capability counts as outdated", func() bool {
			return slices.Equal(n[0].Outdated(CapTypes), []ring.NodeID{nodeID("d")})
		})

		w.kill(d)
		poll.Eventually(w.t, time.Minute, "d is known to be down", func() bool { return !n[0].Alive(nodeID("d")) })
		next := w.config("d", abc)
		next.Self, next.Replace = nodeID("another d"), true
		d = w.start(next, addrOf(5))
		w.awaitReady(time.Minute, d)
		w.awaitAble(true, nil, append(n, d)...)
	})
}

// Metadata of the program of commit 43ecd38, which reads as many fields of a later format as it knows.
func TestMetadataOfFormatOne(t *testing.T) {
	older, err := hex.DecodeString("9e01cfffffffffffffffffa161ad31302e302e302e313a38303030ad31302e302e302e313a38313030a27a310703" +
		"c41001000000000000000000000000000000c41002000000000000000000000000000000c41003000000000000000000000000000000000000")
	if err != nil {
		t.Fatal(err)
	}
	m := sampleMeta()
	if newer := m.encode(); !bytes.HasPrefix(newer[2:], older[2:]) {
		t.Errorf("what older programs read has changed:\n%x\n%x", older, newer)
	}
	m.Capabilities = 0
	if got, err := decodeMeta(older); err != nil || got != *m {
		t.Errorf("%+v, %v", got, err)
	}
}

func TestADamagedFileOfCapabilitiesIsIgnored(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, n := w.abc()
		w.awaitAble(true, nil, n...)
		w.kill(n[0])
		if err := cfgs[0].State.Save(keyCapabilities, []byte("?")); err != nil {
			t.Fatal(err)
		}
		n[0] = w.start(cfgs[0], addrOf(1))
		if n[0].Able(CapRetries) {
			t.Fatal("able without knowing of anybody")
		}
		w.awaitAble(true, nil, n...)
	})
}

// As TestANodeIsKnownToAllOnceEachMemberKnowsItsJournal, but c has lost what its peers can do. b has still not heard of this start.
func TestLostCapabilitiesMakeNoNodeKnownToAll(t *testing.T) {
	for _, damage := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, nodes := w.journaled(3)
			poll.Eventually(w.t, time.Minute, "c is known", func() bool { return nodes[2].KnownToAll() == nil })
			w.kill(nodes[2])
			w.kill(nodes[1])
			if damage {
				if err := cfgs[2].State.Save(keyCapabilities, []byte{0xff}); err != nil {
					t.Fatal(err)
				}
			}
			b := w.startJournaled(cfgs[1], addrOf(2))
			c := w.startWith(cfgs[2], addrOf(3), func(c *Cluster) {
				w.setJournal(c, *nodes[2].journal.Load())
				w.apart([]*Cluster{c}, []*Cluster{b})
			})
			var wrong []int
			for i := range 300 {
				if c.KnownToAll() == nil {
					wrong = append(wrong, i*100)
				}
				time.Sleep(100 * time.Millisecond)
			}
			if len(wrong) > 0 {
				t.Errorf("damaged %v: c takes itself for known from %d to %d ms, and b has not heard of this start", damage, wrong[0], wrong[len(wrong)-1])
			}
			w.together()
			poll.Eventually(w.t, time.Minute, "c is known", func() bool { return c.KnownToAll() == nil })
		})
	}
}

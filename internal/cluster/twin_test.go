package cluster

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/dunlindb/dunlin/internal/cluster/epochs"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

// copyOf returns the settings of a process on a copy of a node's directory, on another machine.
func copyOf(cfg Config) Config {
	cfg.State, cfg.Fresh, cfg.RPCAddr = cfg.State.(*memState).copy(), false, "copy-of-"+cfg.RPCAddr
	return cfg
}

// settled returns three members that have stored each other's addresses.
func (w *world) settled() ([]Config, []*Cluster) {
	w.t.Helper()
	cfgs, nodes := w.journaled(3)
	time.Sleep(10 * time.Second)
	return cfgs, nodes
}

// staysWhole lets two minutes pass, and fails unless the nodes serve all that time, see each other, and accept each other's starts.
func (w *world) staysWhole(nodes ...*Cluster) {
	w.t.Helper()
	for range 120 {
		time.Sleep(time.Second)
		for _, a := range nodes {
			for _, b := range nodes {
				if err := a.Verify(b.cfg.Self, b.Hello()); err != nil || a.Ready() != nil || !a.Alive(b.cfg.Self) {
					w.t.Fatalf("%s does not work with %s: %v", a.cfg.Name, b.cfg.Name, err)
				}
			}
		}
	}
}

const stagingSeeds = "a@10.0.0.11:7000,b@10.0.0.12:7000,c@10.0.0.13:7000"

func TestCopiesOfAllNodesStaySilent(t *testing.T) {
	for _, seeds := range []string{abc, stagingSeeds, ""} {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, nodes := w.settled()
			for i := range cfgs {
				cfg := copyOf(cfgs[i])
				cfg.Seeds = seedsOf(seeds)
				copied := w.startJournaled(cfg, addrOf(11+i))
				w.awaitText(0, copied, RolledBack, twinAnswers, addrOf(i+1))
				if slices.ContainsFunc(copied.Members(), func(m MemberStatus) bool { return m.ID != cfg.Self && m.HTTPAddr != "" }) {
					t.Errorf("the copy sends its clients to the originals: %+v", copied.Members())
				}
			}
			w.staysWhole(nodes...)
		})
	}
}

func TestACopyFromBeforeTheLatestStartStaysSilent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.settled()
		w.kill(nodes[1])
		cfg := copyOf(cfgs[1])
		nodes[1] = w.startJournaled(cfgs[1], addrOf(2))
		w.awaitVoters(nodes...)
		w.awaitText(0, w.startJournaled(cfg, addrOf(12)), twinAnswers)
		w.staysWhole(nodes...)
	})
}

// Nobody writes, so the members would take the copy for the node that has moved, and refuse the original from then on.
func TestASilencedCopyStaysOutWhileItsOriginalIsDown(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.settled()
		cfg := copyOf(cfgs[1])
		w.kill(w.startJournaled(cfg, addrOf(12)))
		w.lose([]*Cluster{nodes[0], nodes[2]}, nodes[1])
		copied := w.startJournaled(cfg, addrOf(12))
		time.Sleep(time.Minute)
		w.awaitText(0, copied, twinAnswers, behindFile)
		nodes[1] = w.startJournaled(cfgs[1], addrOf(2))
		w.awaitWhole(time.Minute, nodes...)
		w.staysWhole(nodes...)

		// The original's disk is lost, and the operator follows the advice.
		w.lose([]*Cluster{nodes[0], nodes[2]}, nodes[1], copied)
		w.kill(nodes[0])
		w.kill(nodes[2])
		delete(cfg.State.(*memState).files, keyBehind)
		w.awaitReady(0, w.startJournaled(cfg, addrOf(12)))
	})
}

// A copy of a stopped node starts first. The original cannot tell which of the two it is, so it must store nothing.
func TestAnOriginalThatFindsItsCopyStartsOnceTheCopyHasStopped(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfg := w.config("a", "")
		w.kill(w.start(cfg, addrOf(1)))
		copied := w.start(copyOf(cfg), addrOf(11))
		cfg.Seeds = seedsOf(addrOf(11))
		a := w.start(cfg, addrOf(1))
		w.awaitText(0, a, twinAnswers, "Keep both directories")
		w.kill(a)
		w.kill(copied)
		w.staysWhole(w.start(cfg, addrOf(1)))
	})
}

// The network of the copy's machine comes up late, or a firewall hides only the original.
func TestACopyThatReachesItsOriginalLateStaysSilent(t *testing.T) {
	for _, hidden := range [][]int{{1, 2, 3}, {2}} {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, nodes := w.settled()
			for _, i := range hidden {
				w.net.Cut(addrOf(i), addrOf(12))
			}
			copied := w.startJournaled(copyOf(cfgs[1]), addrOf(12))
			if addr, known := copied.Address(nodeID("a")); known {
				t.Errorf("the copy would shake hands with %s", addr)
			}
			w.staysWhole(nodes...)
			if hearsPeers := len(hidden) == 1; copied.InDoubt() != hearsPeers || (copied.Ready() != nil) != hearsPeers {
				t.Errorf("with %v hidden, the copy is in doubt: %v, and says: %v", hidden, copied.InDoubt(), copied.Ready())
			}
			w.net.HealAll()
			w.staysWhole(nodes...)
			w.awaitText(0, copied, twinAnswers)
		})
	}
}

// advertisesB is the transport of a node whose setting advertise names the address of b.
type advertisesB struct{ memberlist.Transport }

func (advertisesB) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.IP{10, 0, 0, 2}, 7000, nil
}

func TestACopyWithCopiedSettingsAndALateNetworkStaysSilent(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.settled()
		for i := range nodes {
			w.net.Cut(addrOf(12), addrOf(1+i))
		}
		copied := w.startWith(copyOf(cfgs[1]), addrOf(12), func(c *Cluster) { c.cfg.Transport = advertisesB{c.cfg.Transport} })
		time.Sleep(3 * time.Second)
		w.net.HealAll()
		w.staysWhole(nodes...)
		w.awaitText(0, copied, "stays silent")
	})
}

func TestCrashedNodesSwapTheirAddresses(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.settled()
		w.kill(nodes[0])
		w.kill(nodes[1])
		nodes[0], nodes[1] = w.startJournaled(cfgs[0], addrOf(2)), w.startJournaled(cfgs[1], addrOf(1))
		time.Sleep(time.Minute)
		w.staysWhole(nodes...)
	})
}

// The copies have formed a cluster in a network of their own, and still have the originals among their seeds.
func TestAClusterOfCopiesKeepsAwayWhenTheNetworksMeet(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.settled()
		var copies []*Cluster
		for i := range cfgs {
			for j := range cfgs {
				w.net.Cut(addrOf(11+i), addrOf(1+j))
			}
			cfg := copyOf(cfgs[i])
			cfg.Seeds = seedsOf(stagingSeeds + "," + addrOf(1))
			copies = append(copies, w.startJournaled(cfg, addrOf(11+i)))
		}
		w.awaitWhole(time.Minute, copies...)
		w.awaitVoters(copies...)
		w.net.HealAll()
		w.staysWhole(nodes...)
		w.staysWhole(copies...)
		w.stop(nodes[2]) // now the third copy finds no twin of its own
		w.markDead(nodes[2])
		w.staysWhole(nodes[:2]...)
	})
}

// The original is cut off, so the members take its copy for the node that has moved. One id must not count with two disks afterwards.
func TestTwinsThatWereBothAcceptedDoNotBothServe(t *testing.T) {
	for _, cut := range []time.Duration{15 * time.Second, 2 * time.Minute} {
		inWorld(t, func(t *testing.T, w *world) {
			cfgs, nodes := w.settled()
			a, b, c := nodes[0], nodes[1], nodes[2]
			w.apart([]*Cluster{b}, []*Cluster{a, c})
			w.net.Cut(addrOf(2), addrOf(12))
			copied := w.startJournaled(copyOf(cfgs[1]), addrOf(12))
			time.Sleep(cut)
			w.awaitVoters(copied)
			w.together()
			w.awaitText(time.Minute, b, RolledBack)
			if text := b.Ready().Error(); !strings.Contains(strings.ToLower(text), "keep") {
				t.Errorf("the original is not advised to keep its directory: %s", text)
			}
			time.Sleep(time.Minute)
			w.staysWhole(a, c)
		})
	}
}

// refusedCopy stops the second of three members, and runs an outdated copy of its directory until the members refuse that copy.
func (w *world) refusedCopy() ([]Config, []*Cluster) {
	w.t.Helper()
	cfgs, nodes := w.settled()
	cfg := copyOf(cfgs[1])
	if err := nodes[1].journal.Load().Add(); err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(10 * time.Second)
	w.lose([]*Cluster{nodes[0], nodes[2]}, nodes[1])
	time.Sleep(5 * time.Second) // now gossip accepts the address of the copy
	w.awaitText(time.Minute, w.startJournaled(cfg, addrOf(12)), RolledBack)
	time.Sleep(leaveTimeout) // the copy announces that it leaves gossip
	return cfgs, nodes
}

func TestARefusedCopyDoesNotBlockItsOriginal(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.refusedCopy()
		nodes[1] = w.startJournaled(cfgs[1], addrOf(2))
		time.Sleep(10 * time.Second)
		w.staysWhole(nodes...)
	})
}

func TestARefusedCopyCanBeReplacedWhileItRuns(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, nodes := w.refusedCopy()
		cfg := w.config("b", abc)
		cfg.Self = nodeID("the new b")
		nodes[1] = w.start(cfg, addrOf(2))
		w.awaitText(time.Minute, nodes[1], "dunlin replace")
		apply(t, nodes[0], epochs.Request{Action: epochs.ActionReplace, Node: "b"})
		w.awaitEpoch(time.Minute, 2, nodes...)
	})
}

// A peer that dials stores the other side's start even if that side refuses the peer.
func TestASilentProcessCompletesNoHandshake(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		cfgs, nodes := w.settled()
		copied := w.startJournaled(copyOf(cfgs[1]), addrOf(12))
		for _, err := range []error{copied.Verify(nodeID("a"), nodes[0].Hello()), nodes[0].Verify(nodeID("b"), copied.Hello())} {
			if err == nil || reasonIn(err.Error()) != nil {
				t.Errorf("the handshake ends with %v", err)
			}
		}
		w.staysWhole(nodes...)
	})
}

// The time is virtual. The old address refuses connections, or its machine is gone.
func TestACrashedNodeIsSoonBackAtANewAddress(t *testing.T) {
	for _, size := range []int{2, 3, 5} {
		for _, gone := range []bool{false, true} {
			t.Run(fmt.Sprint(size, gone), func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					cfgs, nodes := w.members(size)
					time.Sleep(10 * time.Second)
					w.kill(nodes[1])
					for i := 1; gone && i <= 12; i++ {
						w.net.Cut(addrOf(2), addrOf(i))
					}
					cfgs[1].RPCAddr = "moved:8100"
					begin := time.Now()
					nodes[1] = w.start(cfgs[1], addrOf(12))
					poll.Eventually(t, 20*time.Second, "all know the new address", func() bool {
						return !slices.ContainsFunc(nodes, func(c *Cluster) bool {
							addr, _ := c.Address(nodeID("b"))
							return addr != "moved:8100" || !c.Alive(nodeID("b"))
						})
					})
					t.Log("back after", time.Since(begin))
					time.Sleep(10 * time.Second)
					w.staysWhole(nodes...)
				})
			})
		}
	}
}

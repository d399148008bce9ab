package node

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/internal/config"
	"github.com/dunlindb/dunlin/internal/node/pod"
	"github.com/dunlindb/dunlin/internal/proof/poll"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

const podKeys = 40

// statefulSet is four pods that hold podKeys keys. The first three are plain nodes, which a test can stop at once.
type statefulSet struct {
	*testing.T
	cfg      []config.Config
	nodes    []*Node
	replicas atomic.Int64
	last     *running
}

func newStatefulSet(t *testing.T, limit time.Duration) *statefulSet {
	t.Parallel()
	s := &statefulSet{T: t, cfg: settings(t, 4)}
	for i := range s.cfg {
		c := &s.cfg[i]
		c.Name, c.Partitions, c.Kubernetes, c.LeaveTimeout = fmt.Sprint("db-", i), 16, true, limit
		c.Seeds[i].Name = c.Name
	}
	s.nodes = []*Node{start(t, s.cfg[0]), start(t, s.cfg[1]), start(t, s.cfg[2])}
	s.startLast()
	s.last.await(t)
	ready(t, s.nodes...)
	for i := range podKeys {
		s.ask("PUT", fmt.Sprintf("/kv/b/k%d?w=all", i), []byte("v"))
	}
	return s
}

func (s *statefulSet) startLast() {
	s.replicas.Store(4)
	ctx, stop := context.WithCancel(context.Background())
	last := &running{s.cfg[3], stop, make(chan error, 1)}
	deps := Deps{ReadSet: func(context.Context, string) (pod.Set, error) { return pod.Set{Replicas: int(s.replicas.Load())}, nil }}
	var runs sync.WaitGroup
	runs.Go(func() { last.ended <- RunWith(ctx, last.cfg, slog.New(slog.NewTextHandler(s.Output(), nil)), deps) })
	s.Cleanup(func() { s.replicas.Store(0); stop(); runs.Wait() })
	s.last = last
}

// endLast scales the set, and ends its last pod.
func (s *statefulSet) endLast(replicas int64, wantErr string, wantEmpty bool) {
	s.Helper()
	s.replicas.Store(replicas)
	s.last.stop()
	err := <-s.last.ended
	journal, _ := os.ReadDir(filepath.Join(s.cfg[3].Data, "journal"))
	if !strings.Contains(fmt.Sprint(err), wantErr) || (len(journal) == 0) != wantEmpty {
		s.Fatalf("ended with %v and %d files in the journal; want %s, empty: %v", err, len(journal), wantErr, wantEmpty)
	}
}

// ask repeats a request until it succeeds.
func (s *statefulSet) ask(method, path string, body []byte) {
	s.Helper()
	poll.Eventually(s.T, time.Minute, path, func() error {
		if status, b := do(s.T, method, "http://"+s.cfg[0].HTTP+path, body); status/100 != 2 {
			return fmt.Errorf("%d %s", status, b)
		}
		return nil
	})
}

func (s *statefulSet) wantWhole(members int, epoch uint64) {
	s.Helper()
	poll.Eventually(s.T, time.Minute, "the change has ended", func() error {
		if e := s.nodes[0].cluster.Epochs(); e.Changing() || len(e.Members()) != members || e.Newest().Epoch() != epoch {
			return fmt.Errorf("%d members in epoch %d, changing: %v", len(e.Members()), e.Newest().Epoch(), e.Changing())
		}
		return nil
	})
	for i := range podKeys {
		s.ask("GET", fmt.Sprintf("/kv/b/k%d?r=all&sloppy=false", i), nil)
	}
}

func (s *statefulSet) awaitReadyz(text string) {
	s.Helper()
	poll.Eventually(s.T, time.Minute, text, func() error {
		if _, err := statusOf(s.T, s.last.url("/livez")); err != nil {
			return err
		}
		if _, b := do(s.T, "GET", s.last.url("/readyz"), nil); !strings.Contains(string(b), text) {
			return fmt.Errorf("%s", b)
		}
		return nil
	})
}

func TestASurplusPodLeavesAndItsVolumeServesAgain(t *testing.T) {
	s := newStatefulSet(t, time.Minute)
	s.endLast(3, "<nil>", true)
	s.wantWhole(3, 2)
	s.startLast()
	s.wantWhole(4, 3)
}

func TestAPodStaysAMemberAcrossARestartAndAPause(t *testing.T) {
	tier.Heavy(t)
	s := newStatefulSet(t, time.Minute)
	for _, replicas := range []int64{4, 2, 0} {
		s.endLast(replicas, "<nil>", false)
		s.startLast()
		s.last.await(t)
		s.wantWhole(4, 1)
	}
}

func TestAPodWaitsBesideADeadMember(t *testing.T) {
	tier.Heavy(t)
	s := newStatefulSet(t, 3*time.Second)
	if err := s.nodes[1].Stop(); err != nil {
		t.Fatal(err)
	}
	s.endLast(4, "no answer from db-1", false)
}

func TestAPodFinishesAnOverdueLeaveAndJoinsAnew(t *testing.T) {
	tier.Heavy(t)
	s := newStatefulSet(t, 5*time.Second)
	if err := s.nodes[1].Stop(); err != nil {
		t.Fatal(err)
	}
	s.endLast(3, "has not handed over", false)
	s.startLast()
	s.awaitReadyz("finishes an earlier leave")
	start(t, s.cfg[1])
	s.last.await(t)
	s.wantWhole(4, 3)
}

func TestARemovedPodKeepsItsDirectory(t *testing.T) {
	tier.Heavy(t)
	s := newStatefulSet(t, 5*time.Second)
	s.endLast(0, "<nil>", false)
	s.ask("POST", "/cluster/remove/db-3", nil)
	s.wantWhole(3, 2)
	for range 2 { // the second start knows of the removal from its disk
		s.startLast()
		s.awaitReadyz("removed")
		s.endLast(3, "", false)
	}
}

func TestAPodThatLeavesByCommandStaysOut(t *testing.T) {
	tier.Heavy(t)
	s := newStatefulSet(t, time.Minute)
	s.ask("POST", "/cluster/leave/db-3", nil)
	s.awaitReadyz("has left")
	s.wantWhole(3, 2)
	s.endLast(3, "<nil>", true)
	s.wantWhole(3, 2)
}

func TestAPodNamesAMemberThatTheSetHasDropped(t *testing.T) {
	tier.Heavy(t)
	s := newStatefulSet(t, time.Minute)
	s.replicas.Store(2)
	if err := s.nodes[2].Stop(); err != nil {
		t.Fatal(err)
	}
	s.awaitReadyz("pod 2 has not handed over its data: scale the set to 3")
}

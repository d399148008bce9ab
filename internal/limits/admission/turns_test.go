package admission

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// capacity is how many small requests a model node does in a second.
const capacity = 500

// model is a node in virtual time. Its one processor serves begun work in order, and its timers are late while the processor has a queue.
type model struct {
	*Turns
	clients sync.WaitGroup
	crowded atomic.Bool // other programs make the timers late

	cpu  sync.Mutex
	free time.Time // when the processor has done all begun work
}

func simulate(t *testing.T, test func(*testing.T, *model)) {
	synctest.Test(t, func(t *testing.T) {
		m := &model{Turns: NewTurns(1024)}
		m.yield = func() {
			if m.compute(0) > 20*time.Millisecond || m.crowded.Load() {
				time.Sleep(20 * time.Millisecond)
			}
		}
		test(t, m)
		m.clients.Wait()
		time.Sleep(2 * restAfter)
		if m.Waiting() != 0 || m.used != 0 || len(m.usedBy) != 0 || !m.probed.IsZero() {
			t.Errorf("after the load: %d wait, %v at work, timer set at %v", m.waiting, m.usedBy, m.probed)
		}
	})
}

// compute queues work at the processor, and returns the time until it is done.
func (m *model) compute(cost int) time.Duration {
	m.cpu.Lock()
	defer m.cpu.Unlock()
	d := max(time.Until(m.free), 0) + time.Duration(cost)*time.Second/capacity
	m.free = time.Now().Add(d)
	return d
}

// load is the requests of one application, and what became of them.
type load struct {
	Work
	deadline time.Duration // when a client leaves; 0: never
	latency  time.Duration // that takes no processor

	timely, slow, refused atomic.Int64 // timely: within a second
}

func small(lane Lane) *load { return &load{Work: Work{Lane: lane, Cost: 1}} }

func (m *model) do(l *load) {
	began, closed := time.Now(), make(chan struct{})
	if l.deadline > 0 {
		defer time.AfterFunc(l.deadline, func() { close(closed) }).Stop()
	}
	limit := 4500 * time.Millisecond
	if l.Bulk {
		limit = time.Minute
	}
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	turn, err := Turn{}, ErrShed
	if !m.Sheds(l.Lane) {
		turn, err = m.Begin(ctx, l.Work, Client{Closed: closed, Grace: time.Second})
	}
	if err != nil {
		l.refused.Add(1)
		return
	}
	waited := time.Since(began)
	time.Sleep(m.compute(l.Cost) + l.latency)
	if waited < l.deadline && l.deadline <= time.Since(began) {
		m.Lost(l.Lane, waited)
	}
	if turn.End(); time.Since(began) < time.Second {
		l.timely.Add(1)
	} else {
		l.slow.Add(1)
	}
}

// offer sends requests at a fixed rate, whatever becomes of them.
func (m *model) offer(l *load, rate, seconds int) {
	m.clients.Go(func() {
		for range rate * seconds {
			m.clients.Go(func() { m.do(l) })
			time.Sleep(time.Second / time.Duration(rate))
		}
	})
}

// loop sends the next request of each connection when the previous one has ended.
func (m *model) loop(l *load, connections, seconds int) {
	end := time.Now().Add(time.Duration(seconds) * time.Second)
	for range connections {
		m.clients.Go(func() {
			for time.Now().Before(end) {
				m.do(l)
			}
		})
	}
}

func (l *load) wantAllTimely(t *testing.T) {
	t.Helper()
	if l.timely.Load() == 0 || l.slow.Load()+l.refused.Load() > 0 {
		t.Errorf("%s: %d timely, %d slow, %d refused", l.Bucket, l.timely.Load(), l.slow.Load(), l.refused.Load())
	}
}

func TestOverloadKeepsMostOfTheCapacity(t *testing.T) {
	for deadline, share := range map[time.Duration]float64{time.Second: 0.9, 0: 0.7} {
		simulate(t, func(t *testing.T, m *model) {
			const seconds = 40 // more than overloadFor
			flood, neighbour, after := small(hog), small(quiet), small(hog)
			flood.deadline = deadline
			m.offer(flood, capacity*17/10, seconds)
			m.offer(neighbour, 5, seconds)
			m.clients.Wait()
			if got := float64(flood.timely.Load()) / capacity / seconds; got < share {
				t.Errorf("deadline %s: %.2f of the capacity was answered in time", deadline, got)
			}
			neighbour.wantAllTimely(t)
			m.offer(after, capacity*9/10, 2)
			m.clients.Wait()
			after.wantAllTimely(t)
		})
	}
}

func TestALongLineIsNoOverload(t *testing.T) {
	simulate(t, func(t *testing.T, m *model) {
		many, killed, neighbour := small(hog), small(hog), small(quiet)
		killed.deadline = 300 * time.Millisecond
		m.loop(many, 3*capacity, 10)
		m.offer(neighbour, 20, 10)
		time.Sleep(4 * time.Second)
		for range capacity / 2 {
			m.clients.Go(func() { m.do(killed) })
		}
		if m.clients.Wait(); many.refused.Load() > 0 {
			t.Errorf("%d requests were refused", many.refused.Load())
		}
		neighbour.wantAllTimely(t)
	})
}

func TestBulkWorkLetsSmallRequestsPass(t *testing.T) {
	simulate(t, func(t *testing.T, m *model) {
		uploads, same, neighbour := &load{Work: Work{Lane: Lane{Bucket: "hog", Bulk: true}, Cost: 92}}, small(hog), small(quiet)
		m.loop(uploads, 48, 10)
		m.offer(same, 20, 10)
		m.offer(neighbour, 20, 10)
		if m.clients.Wait(); uploads.refused.Load() > 0 {
			t.Errorf("%d uploads were refused", uploads.refused.Load())
		}
		same.wantAllTimely(t)
		neighbour.wantAllTimely(t)
	})
}

func TestAnIdleNodeBeginsSlowWorkAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T, m *model) {
		slowDisk := small(quiet)
		slowDisk.latency = 900 * time.Millisecond
		m.offer(slowDisk, 300, 10)
		m.clients.Wait()
		slowDisk.wantAllTimely(t)
	})
}

func TestABusyNodeBeginsFarWorkAtOnce(t *testing.T) {
	simulate(t, func(t *testing.T, m *model) {
		m.crowded.Store(true)
		far := &load{Work: Work{Lane: quiet, Cost: 1, Far: true}, latency: 500 * time.Millisecond}
		m.offer(far, 300, 10)
		m.loop(small(hog), 400, 10)
		m.clients.Wait()
		far.wantAllTimely(t)
	})
}

func TestClientsThatAskAgainAtOnceCannotSpin(t *testing.T) {
	simulate(t, func(t *testing.T, m *model) {
		flood, eager := small(hog), small(hog)
		flood.deadline = time.Second
		m.offer(flood, 2*capacity, 10)
		m.loop(eager, 10, 10)
		if m.clients.Wait(); eager.refused.Load() == 0 || eager.refused.Load() > 10*5*capacity {
			t.Errorf("%d refusals", eager.refused.Load())
		}
	})
}

func TestStuckRequestsDoNotBlockTheirLane(t *testing.T) {
	simulate(t, func(t *testing.T, m *model) {
		m.crowded.Store(true)
		stuck, sound := small(quiet), small(quiet)
		stuck.latency = 5 * time.Second
		m.offer(stuck, 20, 20)
		m.offer(sound, 100, 20)
		m.clients.Wait()
		sound.wantAllTimely(t)
	})
}

func TestAFewImpatientClientsAreNoOverload(t *testing.T) {
	for _, deadline := range []time.Duration{100, 400, 800, 1200} {
		simulate(t, func(t *testing.T, m *model) {
			many, impatient := small(hog), small(hog)
			impatient.deadline = deadline * time.Millisecond
			m.loop(many, capacity, 10)
			m.offer(impatient, capacity/3, 10)
			if m.clients.Wait(); many.refused.Load() > 0 {
				t.Errorf("deadline %s: %d patient requests were refused", impatient.deadline, many.refused.Load())
			}
		})
	}
}

func TestFloodsInAllLanesOfABucketSpareItsNeighbour(t *testing.T) {
	simulate(t, func(t *testing.T, m *model) {
		for _, read := range []bool{false, true} {
			m.loop(small(Lane{Bucket: "hog", Read: read}), capacity/2, 10)
			m.loop(&load{Work: Work{Lane: Lane{Bucket: "hog", Read: read, Bulk: true}, Cost: 46}}, 24, 10)
		}
		neighbour := small(quiet)
		m.offer(neighbour, 20, 10)
		m.clients.Wait()
		neighbour.wantAllTimely(t)
	})
}

func TestAStallIsNoOverload(t *testing.T) {
	simulate(t, func(t *testing.T, m *model) {
		during, burst := small(hog), small(hog)
		during.deadline = time.Second
		m.offer(during, capacity/2, 4)
		time.Sleep(time.Second)
		m.compute(3 * capacity)
		m.clients.Wait()
		if m.loop(burst, capacity, 5); during.slow.Load() == 0 {
			t.Error("the stall delayed no request")
		}
		if m.clients.Wait(); burst.refused.Load() > 0 {
			t.Errorf("%d requests were refused after the stall", burst.refused.Load())
		}
	})
}

func TestBulkWorkKeepsItsOrder(t *testing.T) {
	simulate(t, func(t *testing.T, m *model) {
		page := Work{Lane: Lane{Bucket: "hog", Bulk: true}, Cost: 4}
		m.offer(&load{Work: page, deadline: time.Second}, capacity/2, 20)
		for range 10 {
			began := time.Now()
			if m.do(&load{Work: page}); time.Since(began) > 2*time.Second {
				t.Errorf("a patient request took %s", time.Since(began))
			}
		}
	})
}

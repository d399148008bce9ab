package clients

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/poll"
)

const (
	greeting = "hello"

	gunicorn = "$PYTHON -m gunicorn django_app --bind $HOST:$PORT --workers 2"
	uwsgi    = "uwsgi --plugin python3 --module wsgi_app --http-socket $HOST:$PORT --master --processes 4 --need-app --disable-logging"
	uvicorn  = "$PYTHON -m uvicorn fastapi_app:app --host $HOST --port $PORT --no-access-log"
)

type hostSteps []func(*testing.T, *application)

var hosts = []struct {
	name, command string
	steps         hostSteps // before a node fails
}{
	{"gevent", gunicorn + " --worker-class gevent", hostSteps{renewsALock}},
	{"gevent-preload", gunicorn + " --worker-class gevent --preload", hostSteps{renewsALock}},
	{"eventlet", gunicorn + " --worker-class eventlet", hostSteps{renewsALock}},
	{"uwsgi", uwsgi, hostSteps{renewsALock}},
	{"uwsgi-threads", uwsgi + " --enable-threads --threads 4", hostSteps{renewsALock}},
	{"fastapi", uvicorn, hostSteps{readerLeavesALock, readersLeaveWatches, makesManyCalls}},
	{"express", "node express_app.js $HOST $PORT", hostSteps{readersLeaveWatches, makesManyCalls}},
}

// The packages for Python and JavaScript work inside the servers that fork, patch and cancel them.
func TestHosts(t *testing.T) {
	require(t)
	faults := []struct {
		name   string
		signal syscall.Signal
	}{{"killed", syscall.SIGKILL}, {"frozen", syscall.SIGSTOP}}
	for _, host := range hosts {
		for _, scheme := range []string{"http", "https"} {
			for _, fault := range faults {
				t.Run(host.name+"/"+scheme+"/"+fault.name, func(t *testing.T) {
					a := startApplication(t, newHostCluster(t), host.command, scheme == "https")
					for _, step := range host.steps {
						step(t, a)
					}
					countsExactly(t, a, fault.signal)
				})
			}
		}
	}
}

// newHostCluster returns a cluster with the buckets and keys that the applications expect.
func newHostCluster(t *testing.T) *plainCluster {
	c := newPlainCluster(t)
	for _, name := range []string{"counter", "strong"} {
		must(t, errorOf(c.witness.Bucket(name).Configure(t.Context(), bucketProperties[name])))
	}
	c.store(t, "strong", []byte("greeting"), greeting)
	c.store(t, "strong", []byte("guarded"), "0")
	return c
}

// countsExactly sends the signal to the first node amid concurrent requests. No request may fail, or count twice.
func countsExactly(t *testing.T, a *application, signal syscall.Signal) {
	const visitors, rounds = 12, 6
	var done atomic.Int64
	must(t, atOnce(visitors, func() (err error) {
		for i := 0; i < rounds && err == nil; i++ {
			err = errors.Join(a.visit("/get", greeting), a.visit("/add", "ok"), a.visit("/locked", "ok"))
			if done.Add(1) == visitors*rounds/3 {
				err = errors.Join(err, a.Nodes[0].Signal(signal))
			}
		}
		return err
	}))
	for bucket, key := range map[string]string{"counter": "hits", "strong": "guarded"} {
		if n, err := a.witness.Bucket(bucket).Count(t.Context(), key, client.Read{}); n != visitors*rounds {
			t.Errorf("%s is %d, want %d: %v", key, n, visitors*rounds, err)
		}
	}
	if a.holder(t, []byte("guard")) != 0 {
		t.Error("the lock is still held")
	}
}

func renewsALock(t *testing.T, a *application) { must(t, a.visit("/renewed", "ok")) }

func makesManyCalls(t *testing.T, a *application) {
	const calls = 5000
	must(t, a.visit(fmt.Sprint("/many?n=", calls), "ok"))
	stored := 0
	for entry, err := range a.witness.Bucket("many").All(t.Context(), client.List{Values: true}) {
		if must(t, err); string(entry.Value) == "x" {
			stored++
		}
	}
	if stored != calls {
		t.Errorf("%d of %d keys have their one value", stored, calls)
	}
}

// The lock's ttl is far longer than the test waits, so only a release frees the lock.
func readerLeavesALock(t *testing.T, a *application) {
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	a.openStream(ctx, t, "/stream/lock", "held")
	free := func() bool { return a.holder(t, []byte("streamed")) == 0 }
	if free() {
		t.Fatal("the stream holds no lock")
	}
	leave()
	poll.Eventually(t, beforePollEnds, "the stream has released its lock", free)
}

func readersLeaveWatches(t *testing.T, a *application) {
	const readers = 20
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	for range readers {
		a.openStream(ctx, t, "/stream/watch", greeting)
	}
	poll.Eventually(t, patience, "each watch waits at a node", func() bool { return a.longPolls(t) == readers })
	leave()
	poll.Eventually(t, beforePollEnds, "the watches have ended", func() bool { return a.longPolls(t) == 0 })
}

// longPolls returns how many requests wait for a change at the nodes.
func (c *cluster) longPolls(t *testing.T) (sum int) {
	for _, url := range c.urls {
		metrics, err := fetch(url + "/metrics")
		must(t, err)
		_, rest, _ := strings.Cut(metrics, "\ndunlin_watch_waiters ")
		var n int
		must(t, errorOf(fmt.Sscan(rest, &n)))
		sum += n
	}
	return sum
}

package clients

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// order is a line to a driver, or an operation of its batch.
type order struct {
	ID        int64  `json:"id,omitempty"`
	Op        string `json:"op"`
	Client    string `json:"client,omitempty"`
	Bucket    string `json:"bucket,omitempty"`
	Key       []byte `json:"key,omitempty"`
	TimeoutMS int    `json:"timeout_ms,omitempty"`

	URLs    []string `json:"urls,omitempty"`
	Token   string   `json:"token,omitempty"`
	Session bool     `json:"session,omitempty"`

	Value    []byte `json:"value,omitempty"`
	Type     string `json:"type,omitempty"`
	Encoding string `json:"encoding,omitempty"`
	TTLMS    int    `json:"ttl_ms,omitempty"`
	R        string `json:"r,omitempty"`
	W        string `json:"w,omitempty"`
	Context  string `json:"context,omitempty"`
	IfMatch  string `json:"if_match,omitempty"`
	IfAbsent bool   `json:"if_absent,omitempty"`

	N      int64    `json:"n,omitempty,string"`
	Add    []string `json:"add,omitempty"`
	Remove []string `json:"remove,omitempty"`
	JSON   string   `json:"json,omitempty"`

	Prefix  string  `json:"prefix,omitempty"`
	Reverse bool    `json:"reverse,omitempty"`
	Page    int     `json:"page,omitempty"`
	Ops     []order `json:"ops,omitempty"`
	Cursor  string  `json:"cursor,omitempty"`
	Target  int64   `json:"target,omitempty"`
}

// reply is a line from a driver, or a result or a change in such a line.
type reply struct {
	ID    int64    `json:"id"`
	Event bool     `json:"event"`
	Error *failure `json:"error"`

	Key     []byte   `json:"key"`
	Values  []value  `json:"values"`
	ETag    string   `json:"etag"`
	Context string   `json:"context"`
	Count   int64    `json:"count,string"`
	Fence   uint64   `json:"fence,string"`
	JSON    string   `json:"json"`
	Keys    [][]byte `json:"keys"`
	Results []reply  `json:"results"`
	Cursor  string   `json:"cursor"`
	Changes []reply  `json:"changes"`

	Degraded bool `json:"degraded"` // of a write
}

type value struct {
	Value    []byte `json:"value"`
	Type     string `json:"type"`
	Encoding string `json:"encoding"`
	Expires  bool   `json:"expires"`
}

type failure struct {
	Kind    string `json:"kind"`
	Message string `json:"message"`
}

// text returns the values with a bar between them, and "absent" if there are none.
func (r reply) text() string {
	if len(r.Values) == 0 {
		return "absent"
	}
	var texts []string
	for _, v := range r.Values {
		texts = append(texts, string(v.Value))
	}
	return strings.Join(texts, "|")
}

// driver is the process that runs the calls of one client.
type driver struct {
	name  string
	ids   atomic.Int64
	ended chan struct{}

	writing sync.Mutex
	stdin   io.WriteCloser
	orders  sync.Map // of chan reply, by id
}

// startDrivers starts the chosen drivers. When the test ends, each must end by itself.
func startDrivers(t *testing.T) (drivers []*driver) {
	server := httptest.NewTLSServer(nil) // all servers of httptest have one certificate
	server.Close()
	authority := filepath.Join(t.TempDir(), "ca.crt")
	must(t, os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	for name := range strings.SplitSeq(*languages, ",") {
		cmd := command(t, name)
		cmd.Env = append(cmd.Env, "SSL_CERT_FILE="+authority, "NODE_EXTRA_CA_CERTS="+authority)
		drivers = append(drivers, startDriver(t, name, cmd))
	}
	return drivers
}

func command(t *testing.T, name string) *exec.Cmd {
	with := func(cmd *exec.Cmd, env ...string) *exec.Cmd {
		cmd.Env = append(os.Environ(), env...)
		return cmd
	}
	python := func(mode string) *exec.Cmd {
		const dir = "../../../client/python"
		installed := os.Getenv("DUNLIN_PYTHON")
		cmd := exec.Command(pythonProgram(), "-B", dir+"/tests/driver.py", mode)
		if installed != "" {
			return with(cmd)
		}
		return with(cmd, "PYTHONPATH="+dir+"/src")
	}
	switch name {
	case "go":
		return with(exec.Command(os.Args[0]), goDriverVariable+"=1")
	case "js":
		return with(exec.Command("node", "../../../client/javascript/test/driver.js"))
	case "py":
		return python("threads")
	case "aio":
		return python("asyncio")
	}
	t.Fatalf("there is no driver %q", name)
	return nil
}

func startDriver(t *testing.T, name string, cmd *exec.Cmd) *driver {
	d := &driver{name: name, ended: make(chan struct{})}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	d.stdin, err = cmd.StdinPipe()
	must(t, err)
	must(t, cmd.Start())
	go func() {
		defer close(d.ended)
		if err := d.read(stdout); err != io.EOF {
			t.Errorf("the driver %s: %v", name, err)
			_ = cmd.Process.Kill() // it may have ended
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("the driver %s ends with %v", name, err)
		}
		if stderr.Len() > 0 {
			t.Logf("the driver %s has printed:\n%s", name, &stderr)
		}
	}()
	t.Cleanup(func() {
		_ = d.stdin.Close() // it may have ended
		select {
		case <-d.ended:
		case <-time.After(beforePollEnds):
			t.Errorf("the driver %s does not end: a thread, task or timer is left", name)
			_ = cmd.Process.Kill()
			<-d.ended
		}
	})
	return d
}

// read passes each line to its order.
func (d *driver) read(stdout io.Reader) error {
	for lines := json.NewDecoder(stdout); ; {
		var r reply
		if err := lines.Decode(&r); err != nil {
			return err
		}
		replies, ok := d.orders.Load(r.ID)
		if !ok {
			return fmt.Errorf("a line without an order: %+v", r)
		}
		if !r.Event {
			d.orders.Delete(r.ID)
		}
		select {
		case replies.(chan reply) <- r:
		default:
			return fmt.Errorf("too many events: %+v", r)
		}
	}
}

// user is one client in a driver.
type user struct {
	t      *testing.T
	driver *driver
	name   string
	close  func()
}

// open makes a client, which is closed when the test ends.
func (d *driver) open(t *testing.T, urls ...string) *user {
	t.Helper()
	return d.openWith(t, order{URLs: urls})
}

func (d *driver) openWith(t *testing.T, o order) *user {
	t.Helper()
	u := &user{t: t, driver: d, name: fmt.Sprint("c", d.ids.Add(1))}
	o.Op = "open"
	u.must(o)
	u.close = sync.OnceFunc(func() { u.must(order{Op: "close"}) })
	t.Cleanup(u.close)
	return u
}

// running is an order that was sent.
type running struct {
	user    *user
	order   order
	replies chan reply
}

func (u *user) start(o order) *running {
	d := u.driver
	o.ID, o.Client = d.ids.Add(1), u.name
	r := &running{u, o, make(chan reply, 256)}
	d.orders.Store(o.ID, r.replies)
	d.writing.Lock()
	defer d.writing.Unlock()
	_ = json.NewEncoder(d.stdin).Encode(o) // next notices a driver that has ended
	return r
}

// next returns the next line of the order. If none comes in time, it makes up one with an error. Any goroutine may call it.
func (r *running) next(limit time.Duration) reply {
	select {
	case line := <-r.replies:
		return line
	case <-r.user.driver.ended:
		return reply{Error: &failure{"crashed", "the driver has ended"}}
	case <-time.After(limit):
		return reply{Error: &failure{"hangs", fmt.Sprint("no line within ", limit)}}
	}
}

// follow starts an order that runs until it is cancelled, at the latest when the test ends.
func (u *user) follow(o order) *running {
	r := u.start(o)
	u.t.Cleanup(func() {
		if _, runs := u.driver.orders.Load(r.order.ID); runs {
			r.cancel()
		}
	})
	return r
}

// event returns the next line, which must be an event.
func (r *running) event(limit time.Duration) reply {
	r.user.t.Helper()
	line := r.next(limit)
	if !line.Event {
		r.user.t.Fatalf("%s of %q: want an event, got %+v", r.order.Op, r.order.Key, line.Error)
	}
	return line
}

// awaitState reads pages of a feed until one shows the key with this text.
func (r *running) awaitState(key []byte, text string, limit time.Duration) {
	r.user.t.Helper()
	shows := func(change reply) bool { return bytes.Equal(change.Key, key) && change.text() == text }
	for deadline := time.Now().Add(limit); !slices.ContainsFunc(r.event(time.Until(deadline)).Changes, shows); {
	}
}

// quiet fails if the order sends a line within some time.
func (r *running) quiet(d time.Duration) {
	r.user.t.Helper()
	if line := r.next(d); line.Error == nil || line.Error.Kind != "hangs" {
		r.user.t.Fatalf("%s of %q: want silence, got %s, %+v", r.order.Op, r.order.Key, line.text(), line.Error)
	}
}

func (r *running) cancel() {
	r.user.t.Helper()
	r.user.must(order{Op: "cancel", Target: r.order.ID})
	line := r.next(beforePollEnds)
	for line.Event {
		line = r.next(beforePollEnds)
	}
	if line.Error != nil && line.Error.Kind != "cancelled" {
		r.user.t.Errorf("%s of %q after cancel: %+v", r.order.Op, r.order.Key, line.Error)
	}
}

// try runs an order. Any goroutine may call it.
func (u *user) try(o order) reply { return u.start(o).next(patience) }

func (u *user) must(o order) reply {
	u.t.Helper()
	return u.mustWithin(patience, o)
}

// mustWithin runs an order that must succeed in time. The client does not learn the limit, because a deadline shortens its attempts.
func (u *user) mustWithin(limit time.Duration, o order) reply {
	u.t.Helper()
	r := u.start(o).next(limit)
	if r.Error != nil {
		u.t.Fatalf("%s: %s of %s/%q: %+v", u.driver.name, o.Op, o.Bucket, o.Key, r.Error)
	}
	for i, result := range r.Results {
		if result.Error != nil {
			u.t.Fatalf("%s: operation %d of a batch: %+v", u.driver.name, i, result.Error)
		}
	}
	return r
}

// fails runs an order that must fail with this kind of error, and returns the message.
func (u *user) fails(kind string, o order) string {
	u.t.Helper()
	r := u.try(o)
	if r.Error == nil || r.Error.Kind != kind {
		u.t.Fatalf("%s: %s of %s/%q: want an error of the kind %s, got %+v", u.driver.name, o.Op, o.Bucket, o.Key, kind, r.Error)
	}
	return r.Error.Message
}

// expect reads a key, and compares its text.
func (u *user) expect(bucket string, key []byte, want string) {
	u.t.Helper()
	if got := strings.TrimSpace(u.must(get(bucket, key)).text()); got != want {
		u.t.Errorf("%s: %s/%s is %q, want %q", u.driver.name, bucket, key, got, want)
	}
}

func get(bucket string, key []byte) order { return order{Op: "get", Bucket: bucket, Key: key} }

func put(bucket string, key []byte, text string) order {
	return order{Op: "put", Bucket: bucket, Key: key, Value: []byte(text)}
}

func add(bucket string, key []byte, n int64) order {
	return order{Op: "add", Bucket: bucket, Key: key, N: n}
}

func lock(key []byte, ttl time.Duration) order {
	return order{Op: "lock", Bucket: "strong", Key: key, TTLMS: int(ttl.Milliseconds())}
}

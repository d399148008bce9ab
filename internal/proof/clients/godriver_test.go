package clients

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// goDriver is the driver of the Go client.
type goDriver struct {
	clients sync.Map // of *client.Client, by name
	cancels sync.Map // of context.CancelFunc, by id

	writing sync.Mutex
	out     *json.Encoder
}

func driveGo(in io.Reader, out io.Writer) {
	d := &goDriver{out: json.NewEncoder(out)}
	var running sync.WaitGroup
	defer running.Wait()
	for lines := json.NewDecoder(in); ; {
		var o order
		if lines.Decode(&o) != nil {
			return
		}
		ctx, cancel := context.WithCancel(context.Background())
		d.cancels.Store(o.ID, cancel)
		running.Go(func() {
			defer d.cancels.Delete(o.ID)
			defer cancel()
			r, err := d.run(ctx, o)
			r.ID, r.Error = o.ID, failureOf(err)
			d.send(r)
		})
	}
}

func (d *goDriver) send(r reply) {
	d.writing.Lock()
	defer d.writing.Unlock()
	_ = d.out.Encode(r) // the runner has gone, and stdin ends
}

func (d *goDriver) run(ctx context.Context, o order) (reply, error) {
	if o.TimeoutMS > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(o.TimeoutMS)*time.Millisecond)
		defer cancel()
	}
	switch o.Op {
	case "open":
		opt := client.Options{Token: o.Token}
		if o.Session {
			opt.Session = client.NewSession("")
		}
		c, err := client.New(o.URLs, opt)
		d.clients.Store(o.Client, c)
		return reply{}, err
	case "cancel":
		if cancel, ok := d.cancels.Load(o.Target); ok {
			cancel.(context.CancelFunc)()
		}
		return reply{}, nil
	}
	stored, _ := d.clients.Load(o.Client)
	c := stored.(*client.Client)
	switch o.Op {
	case "close":
		c.Close()
		return reply{}, nil
	case "batch":
		return goBatch(ctx, c, o.Ops)
	case "watch", "changes", "lock":
		return reply{}, goFollow(ctx, c.Bucket(o.Bucket), o, func(r reply) {
			r.ID, r.Event = o.ID, true
			d.send(r)
		})
	}
	return goCall(ctx, c.Bucket(o.Bucket), o)
}

func goCall(ctx context.Context, b *client.Bucket, o order) (r reply, err error) {
	key := string(o.Key)
	opt := client.Write{
		ContentType: o.Type, ContentEncoding: o.Encoding, TTL: time.Duration(o.TTLMS) * time.Millisecond, W: o.W,
		Context: o.Context, IfMatch: o.IfMatch,
	}
	switch o.Op {
	case "get":
		object, err := b.Get(ctx, key, client.Read{R: o.R})
		if err != nil {
			return r, unlessAbsent(err)
		}
		return entryOf(object), nil
	case "put":
		if opt.Replace = o.Context == "" && o.IfMatch == "" && !o.IfAbsent; o.IfAbsent {
			opt.IfNoneMatch = "*"
		}
		w, err := b.Put(ctx, key, o.Value, opt)
		if err != nil {
			return r, err
		}
		r.ETag, r.Degraded = w.ETag, w.Degraded
	case "delete":
		_, err = b.Delete(ctx, key, opt)
	case "update":
		_, err = b.Update(ctx, key, func(siblings []client.Sibling) ([]byte, error) {
			lines := strings.Split(string(o.Value), "\n")
			for _, s := range siblings {
				lines = append(lines, strings.Split(string(s.Value), "\n")...)
			}
			slices.Sort(lines)
			return []byte(strings.Join(slices.Compact(lines), "\n")), nil
		}, opt)
	case "add":
		r.Count, _, err = b.Add(ctx, key, o.N, opt)
	case "change_set":
		_, err = b.ChangeSet(ctx, key, client.SetChange{Add: o.Add, Remove: o.Remove}, opt)
	case "patch":
		_, err = b.Patch(ctx, key, json.RawMessage(o.JSON), opt)
	case "put_json":
		_, err = b.Put(ctx, key, []byte(o.JSON), client.Write{ContentType: "application/json", Replace: true})
	case "get_json":
		var v any
		if err := unlessAbsent(b.GetJSON(ctx, key, &v, client.Read{})); err != nil {
			return r, err
		}
		text, err := json.Marshal(v)
		return reply{JSON: string(text)}, err
	case "keys":
		for e, err := range b.All(ctx, client.List{Prefix: o.Prefix, Reverse: o.Reverse, Limit: o.Page}) {
			if err != nil {
				return r, err
			}
			r.Keys = append(r.Keys, []byte(e.Key))
		}
	default:
		err = fmt.Errorf("unknown op %q", o.Op)
	}
	return r, err
}

func goBatch(ctx context.Context, c *client.Client, orders []order) (r reply, err error) {
	var ops []client.Op
	for _, o := range orders {
		op := client.Op{Op: o.Op, Bucket: o.Bucket, Key: string(o.Key), Value: o.Value}
		if o.Op == "add" {
			op = client.AddOp(o.Bucket, op.Key, o.N)
		}
		ops = append(ops, op)
	}
	results, err := c.Batch(ctx, ops, client.Batch{Write: client.Write{Replace: true}})
	for i, result := range results {
		line := reply{Values: valuesOf(result.Siblings), Degraded: result.Degraded && ops[i].Op != "get"}
		if result.Problem != nil {
			line.Error = failureOf(unlessAbsent(result.Problem))
		} else if ops[i].Op == "get" && result.Status == http.StatusOK {
			line.Values = []value{{result.Value, result.ContentType, result.ContentEncoding, !result.Expires.IsZero()}}
		}
		r.Results = append(r.Results, line)
	}
	return r, err
}

func goFollow(ctx context.Context, b *client.Bucket, o order, event func(reply)) (last error) {
	switch o.Op {
	case "watch":
		for object, err := range b.Watch(ctx, string(o.Key), client.Read{}) {
			if last = err; err == nil {
				event(entryOf(cmp.Or(object, &client.Object{})))
			}
		}
	case "changes":
		for page, err := range b.Changes(ctx, client.Follow{Cursor: o.Cursor}) {
			if last = err; err == nil {
				event(pageOf(page))
			}
		}
	case "lock":
		l, err := b.Lock(ctx, string(o.Key), client.LockOptions{TTL: time.Duration(o.TTLMS) * time.Millisecond})
		if err != nil {
			return err
		}
		event(reply{Fence: l.Fence()})
		select {
		case <-ctx.Done():
			return l.Unlock(ctx)
		case <-l.Context().Done():
			return context.Cause(l.Context()) // Unlock would delay the news
		}
	}
	return last
}

func pageOf(page *client.ChangePage) reply {
	r := reply{Cursor: page.Cursor}
	for _, c := range page.Changes {
		change := reply{Key: []byte(c.Key), Values: valuesOf(c.Siblings)}
		if !c.Deleted && len(c.Siblings) == 0 {
			change.Values = []value{{c.Value, c.ContentType, c.ContentEncoding, !c.Expires.IsZero()}}
		}
		r.Changes = append(r.Changes, change)
	}
	return r
}

func entryOf(o *client.Object) reply {
	return reply{Values: valuesOf(o.Siblings), ETag: o.ETag, Context: o.Context}
}

func valuesOf(siblings []client.Sibling) (values []value) {
	for _, s := range siblings {
		if !s.Deleted {
			values = append(values, value{s.Value, s.ContentType, s.ContentEncoding, !s.Expires.IsZero()})
		}
	}
	return values
}

func unlessAbsent(err error) error {
	if errors.Is(err, client.ErrNotFound) {
		return nil
	}
	return err
}

func failureOf(err error) *failure {
	if err == nil {
		return nil
	}
	status := 0
	if p, ok := errors.AsType[*client.Problem](err); ok {
		status = p.Status
	}
	_, silent := errors.AsType[net.Error](err)
	kind := "other"
	switch {
	case errors.Is(err, client.ErrOutcomeUnknown):
		kind = "unknown"
	case errors.Is(err, client.ErrLockLost):
		kind = "lock_lost"
	case errors.Is(err, client.ErrPrecondition):
		kind = "precondition"
	case status == http.StatusUnauthorized || status == http.StatusForbidden:
		kind = "forbidden"
	case errors.Is(err, context.Canceled):
		kind = "cancelled"
	case status >= 500 || status == http.StatusTooManyRequests || silent:
		kind = "unavailable"
	}
	return &failure{kind, err.Error()}
}

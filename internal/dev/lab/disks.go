package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/dunlindb/dunlin/api/web"
	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage"
	"github.com/dunlindb/dunlin/ring"
)

const (
	// diskPath is where a node shows its own store to the laboratory. A read through /kv would ask other replicas, and repair them.
	diskPath     = "/lab/disk"
	diskTimeout  = 5 * time.Second
	bucketPrefix = "lab" // no token is checked, so other buckets stay hidden
	maxKeys      = 200
	shownBytes   = 64 // of a value
)

// diskJSON is what one node holds of some keys.
type diskJSON struct {
	Name    string              `json:"name"`
	Answers bool                `json:"answers"`
	Settled bool                `json:"settled"`        // the node is a member, and no change of members is under way
	Keys    map[string][]string `json:"keys,omitempty"` // the values of each key that the node has; none for a tombstone
}

// wantedKeys reads the bucket and the keys of a request.
func wantedKeys(r *http.Request) (bucket string, keys []string, p *web.Problem) {
	q := r.URL.Query()
	bucket, keys = q.Get("bucket"), q["key"]
	if !strings.HasPrefix(bucket, bucketPrefix) {
		return "", nil, web.BadParameter("bucket", "name a bucket that begins with "+bucketPrefix+", such as bucket=lab&key=greeting")
	}
	if len(keys) > maxKeys {
		return "", nil, web.BadParameter("key", fmt.Sprintf("name at most %d keys", maxKeys))
	}
	return bucket, keys, nil
}

// disk serves diskPath in the process of a node.
type disk struct {
	store  *storage.Store
	epochs func() *ring.Epochs
}

func (d *disk) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	bucket, keys, p := wantedKeys(r)
	if p != nil {
		p.Write(w)
		return
	}
	held := diskJSON{Answers: true, Keys: map[string][]string{}}
	if e := d.epochs(); e != nil {
		held.Settled = !e.Changing()
		for _, key := range keys {
			stored, err := d.store.Get(replica.Key{Partition: e.Partition(bucket, key), Bucket: bucket, Key: key})
			if err == nil && stored.Found { // a copy that cannot be read counts as none
				held.Keys[key] = shownValues(stored)
			}
		}
	}
	web.WriteJSON(w, http.StatusOK, held)
}

func shownValues(stored storage.Stored) []string {
	values := []string{}
	for _, s := range stored.Record.Siblings {
		if !s.Deleted {
			values = append(values, string(s.Value[:min(len(s.Value), shownBytes)]))
		}
	}
	return values
}

// disks asks all running nodes at once. The requests use no link between nodes, so cuts and delays do not affect them.
func (l *Lab) disks(ctx context.Context, bucket string, keys []string) []diskJSON {
	ctx, cancel := context.WithTimeout(ctx, diskTimeout)
	defer cancel()
	query := url.Values{"bucket": {bucket}, "key": keys}.Encode()
	nodes := l.state().Nodes
	all := make([]diskJSON, len(nodes))
	var asking sync.WaitGroup
	for i, n := range nodes {
		asking.Go(func() {
			if n.State == running {
				all[i] = askDisk(ctx, n.URL+diskPath+"?"+query)
			}
			all[i].Name = n.Name
		})
	}
	asking.Wait()
	return all
}

// askDisk returns the zero value if the node does not answer.
func askDisk(ctx context.Context, address string) (held diskJSON) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return diskJSON{}
	}
	res, err := nodeTransport.RoundTrip(req)
	if err != nil {
		return diskJSON{}
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK || json.NewDecoder(res.Body).Decode(&held) != nil {
		return diskJSON{}
	}
	return held
}

func (l *Lab) serveCopies(w http.ResponseWriter, r *http.Request) {
	bucket, keys, p := wantedKeys(r)
	if p != nil {
		p.Write(w)
		return
	}
	web.WriteJSON(w, http.StatusOK, map[string]any{"nodes": l.disks(r.Context(), bucket, keys)})
}

// wipe kills a node and takes its data away. It refuses unless the other nodes can replace the node afterwards.
func (l *Lab) wipe(ctx context.Context, name string) error {
	l.wiping.Lock()
	defer l.wiping.Unlock()
	l.mu.Lock()
	_, err := l.member(name)
	l.mu.Unlock()
	if err != nil {
		return err
	}
	for _, d := range l.disks(ctx, bucketPrefix, nil) {
		if d.Name != name && !d.Settled {
			return fmt.Errorf("%s keeps its disk, because %s does not run or waits for a change of members", name, d.Name)
		}
	}
	_ = l.signal(name, syscall.SIGKILL) // it fails for a stopped node; Wipe refuses a node that still runs
	return l.owner.Wipe(name)
}

func (m *member) wiped() bool {
	if m.Running() {
		return false
	}
	_, err := os.Stat(m.Data)
	return errors.Is(err, os.ErrNotExist)
}

package workload

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// The buckets of an Examination.
const (
	sickPlain     = "sick-plain"
	sickDocuments = "sick-documents"
	sickStrong    = "sick-strong"
)

// The times that the manual promises, and the pace of an Examination.
const (
	avoidedAfter = 3 * time.Second  // from the begin of a stall
	namedAfter   = 10 * time.Second // from the begin or the end of a sickness
	flapEvery    = 3 * time.Second
	roundPause   = 100 * time.Millisecond
	documents    = 20
)

// Examination makes one node of a calm cluster sick, and judges what clients and operators see meanwhile. Each method ends its
// sickness before it returns, and returns the promises that were broken.
type Examination struct {
	Client *http.Client
	Nodes  []Node
	Sick   int  // an index of Nodes
	Strong bool // the cluster takes strong buckets
	// Prompt is the longest that a request may take; 0: the time is not judged.
	Prompt time.Duration
	// Label makes the keys differ from those of other examinations.
	Label string
}

// Buckets returns the properties of the buckets that must exist, by name.
func (x Examination) Buckets() map[string]string {
	all := map[string]string{sickPlain: `{"ttl":"5m"}`, sickDocuments: `{"type":"document","ttl":"5m"}`}
	if x.Strong {
		all[sickStrong] = `{"consistency":"strong"}`
	}
	return all
}

// StalledDisk expects that all nodes go on serving, and that the sick node is named.
func (x Examination) StalledDisk(stall func(bool)) error {
	stall(true)
	time.Sleep(avoidedAfter)
	err := errors.Join(x.serve(x.Nodes, 3*time.Second), x.says("disk stalled"), x.isUnderReplicated())
	stall(false)
	return errors.Join(err, x.says(""))
}

// WrongClock lets the clock jump by more than the values' ttl. It expects that no value is lost or hidden, and that the node is named.
func (x Examination) WrongClock(by time.Duration, setClock func(time.Duration)) error {
	var errs []error
	each := func(do func(at Node, key string) error) {
		for i := range documents {
			errs = append(errs, do(x.Nodes[i%len(x.Nodes)], fmt.Sprint(x.Label, "-clock-", i)))
		}
	}
	check := func(at Node, key string) error {
		return errors.Join(
			x.expect(at, "GET", "/kv/"+sickDocuments+"/"+key, "", `"ann"`, `"cart"`),
			x.expect(at, "GET", "/kv/"+sickPlain+"/"+key, "", "brief"),
			x.expect(x.Nodes[x.Sick], "GET", "/kv/"+sickDocuments+"?prefix="+key, "", `"`+key+`"`))
	}
	each(func(at Node, key string) error {
		return x.expect(at, "PUT", "/kv/"+sickDocuments+"/"+key, `{"user":"ann"}`)
	})
	setClock(by)
	each(func(at Node, key string) error {
		return errors.Join(x.expect(at, "PATCH", "/kv/"+sickDocuments+"/"+key, `{"page":"cart"}`),
			x.expect(x.Nodes[x.Sick], "PUT", "/kv/"+sickPlain+"/"+key, "brief"))
	})
	each(check)
	errs = append(errs, x.says("clock contradicted"))
	setClock(0)
	errs = append(errs, x.says(""))
	each(check)
	return errors.Join(errs...)
}

// Flapping takes the node away again and again. From the second time on, it expects that the other nodes serve.
func (x Examination) Flapping(away func(bool)) error {
	flap := func(times int) error {
		var flapping sync.WaitGroup
		defer flapping.Wait()
		flapping.Go(func() {
			for i := range 2 * times {
				away(i%2 == 0)
				time.Sleep(flapEvery)
			}
		})
		return x.serve(slices.Delete(slices.Clone(x.Nodes), x.Sick, x.Sick+1), time.Duration(2*times)*flapEvery)
	}
	_ = flap(1) // the others do not know the node yet
	x.Label += "-again"
	return flap(2)
}

// serve sends each kind of request to each of the nodes for some time. It returns the first failure at each node.
func (x Examination) serve(nodes []Node, length time.Duration) error {
	errs, end := make([]error, len(nodes)), time.Now().Add(length)
	var clients sync.WaitGroup
	for i, at := range nodes {
		clients.Go(func() {
			for round := 0; time.Now().Before(end); round++ {
				if err := x.round(at, fmt.Sprint(x.Label, "-", at.Name, "-", round)); errs[i] == nil {
					errs[i] = err
				}
				time.Sleep(roundPause)
			}
		})
	}
	clients.Wait()
	return errors.Join(errs...)
}

func (x Examination) round(at Node, key string) error {
	var batch strings.Builder
	for i := range 4 {
		fmt.Fprintf(&batch, `{"op":"put","bucket":%q,"key":"%s-%d","value":"v"}`+"\n", sickPlain, key, i)
	}
	errs := []error{
		x.expect(at, "PUT", "/kv/"+sickPlain+"/"+key, "v"),
		x.expect(at, "GET", "/kv/"+sickPlain+"/"+key, "", "v"),
		x.expect(at, "PATCH", "/kv/"+sickDocuments+"/"+key, `{"n":1}`),
		x.expect(at, "POST", "/batch", batch.String()),
		x.expect(at, "GET", "/kv/"+sickPlain+"?prefix="+key+"-", "", key+"-0", key+"-1", key+"-2", key+"-3"),
	}
	if x.Strong {
		errs = append(errs, x.expect(at, "PUT", "/kv/"+sickStrong+"/"+key, "v"))
	}
	return errors.Join(errs...)
}

// expect sends a request, which must succeed promptly with an answer that has the given texts.
func (x Examination) expect(at Node, method, path, body string, texts ...string) error {
	begin := time.Now()
	status, answer, err := x.exchange(at, method, path, body)
	took := time.Since(begin)
	lacks := func(text string) bool { return !strings.Contains(answer, text) }
	switch {
	case err != nil:
		return fmt.Errorf("%s %s at %s: %w", method, path, at.Name, err)
	case status/100 != 2 || slices.ContainsFunc(texts, lacks) || path == "/batch" && strings.Contains(answer, `"status":5`):
		return fmt.Errorf("%s %s at %s: %d %.400s; want success %q", method, path, at.Name, status, answer, texts)
	case x.Prompt > 0 && took > x.Prompt:
		return fmt.Errorf("%s %s at %s took %v", method, path, at.Name, took)
	}
	return nil
}

func (x Examination) exchange(at Node, method, path, body string) (status int, answer string, err error) {
	req, err := http.NewRequest(method, at.URL()+path, strings.NewReader(body))
	if err != nil {
		return 0, "", err
	}
	resp, err := x.Client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(b), err
}

// says waits until the sick node's /readyz names a sickness. "" stands for none.
func (x Examination) says(sickness string) error {
	for end := time.Now().Add(namedAfter); ; time.Sleep(roundPause) {
		_, answer, err := x.exchange(x.Nodes[x.Sick], "GET", "/readyz", "")
		if sickness == "" && answer == "ok\n" || sickness != "" && strings.Contains(answer, sickness) {
			return nil
		}
		if time.Now().After(end) {
			return fmt.Errorf("after %v, /readyz of %s says %q, want %q (%v)", namedAfter, x.Nodes[x.Sick].Name, answer, sickness, err)
		}
	}
}

func (x Examination) isUnderReplicated() error {
	other := x.Nodes[(x.Sick+1)%len(x.Nodes)]
	return x.expect(other, "GET", "/cluster/overview", "", `"reason":"disk_stalled"`)
}

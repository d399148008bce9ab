package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/internal/dev/fleet"
)

// Nine nodes run in three cities. Node i is in city i/3.
const (
	perCity   = 3
	cityNodes = 3 * perCity
	toLondon  = 70 * time.Millisecond  // from New York, there and back
	toTokyo   = 150 * time.Millisecond // from both
)

var cityNames = []string{"nyc", "london", "tokyo"}

// cities is a cluster of nine nodes, each in a network namespace of its own. Delays and cuts act on packets, so they are the
// same for every release of the program.
type cities struct {
	lab   *fleet.Lab
	nodes []*fleet.Node
	http  *http.Client
}

// startCities starts the nodes. flags returns the further arguments of a city's nodes. The caller stops the result.
func startCities(program, dir string, flags func(city string) []string) (_ *cities, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, err
	}
	lab, err := fleet.NewLab(cityNodes)
	if err != nil {
		return nil, err
	}
	c := &cities{lab: lab, http: &http.Client{Transport: &http.Transport{DialContext: lab.Dial}, Timeout: opTime}}
	var seeds []string
	for i := range cityNodes {
		seeds = append(seeds, fmt.Sprintf("n%d@%s:8200", i+1, lab.Address(i)))
	}
	for i := range cityNodes {
		name, host := fmt.Sprintf("n%d", i+1), lab.Address(i)
		n := &fleet.Node{
			Name: name, Data: filepath.Join(dir, name), Log: filepath.Join(dir, name+".log"), Launch: lab.Launch(i),
			HTTP: host + ":8000", RPC: host + ":8100", Gossip: host + ":8200", Program: program, Env: fleet.WithoutSettings(os.Environ()),
		}
		n.Args = n.Serve(host, seeds, flags(cityNames[i/perCity])...)
		c.nodes = append(c.nodes, n)
		if err := n.Start(); err != nil {
			return nil, errors.Join(err, c.stop())
		}
	}
	return c, nil
}

func (c *cities) stop() error {
	c.http.CloseIdleConnections()
	defer c.lab.Close()
	return endAll(c.nodes)
}

// ready waits until all nodes serve.
func (c *cities) ready(ctx context.Context) error {
	for _, n := range c.nodes {
		err := until(ctx, func() error {
			if !n.Running() {
				return nil
			}
			_, _, err := c.ask(ctx, n, "GET /readyz", nil, "")
			return err
		})
		if err != nil || !n.Running() {
			return errors.Join(err, fmt.Errorf("%s is not ready; its log: %s", n.Name, tail(n.Log)))
		}
	}
	return nil
}

// ask sends a request such as "GET /readyz". Any answer but 2xx is an error.
func (c *cities) ask(ctx context.Context, n *fleet.Node, request string, header http.Header, body string) (http.Header, []byte, error) {
	method, path, _ := strings.Cut(request, " ")
	req, err := http.NewRequestWithContext(ctx, method, n.URL(path), strings.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	req.Header = header
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("%s: %s: %s: %s", n.Name, request, resp.Status, answer)
	}
	return resp.Header, answer, err
}

// distant switches the delays between cities on or off. Packets take the same way in both cases.
func (c *cities) distant(on bool) error {
	var errs []error
	for from := range cityNodes {
		for to := range cityNodes {
			roundTrip := toLondon
			switch {
			case from/perCity == to/perCity:
				continue
			case !on:
				roundTrip = 0
			case max(from, to)/perCity == 2:
				roundTrip = toTokyo
			}
			errs = append(errs, c.lab.Distance(from, to, roundTrip/2))
		}
	}
	return errors.Join(errs...)
}

// catchUp cuts Tokyo off while New York takes writes. It returns the time from the healing until Tokyo's nodes hold them all.
func (c *cities) catchUp(ctx context.Context, s settings, query string) (time.Duration, error) {
	if err := c.distant(true); err != nil {
		return 0, err
	}
	if err := c.lab.Split([]int{0, 1, 2, 3, 4, 5}, []int{6, 7, 8}); err != nil {
		return 0, err
	}
	begin, value := time.Now(), strings.Repeat("x", s.Value)
	for i := range s.Keys {
		if _, _, err := c.ask(ctx, c.nodes[i%perCity], fmt.Sprintf("PUT /kv/missed/%d%s", i, query), nil, value); err != nil {
			return 0, err
		}
		if err := sleep(ctx, time.Until(begin.Add(s.Cut*time.Duration(i+1)/time.Duration(s.Keys)))); err != nil {
			return 0, err
		}
	}
	if err := c.lab.Heal(); err != nil {
		return 0, err
	}
	begin = time.Now()
	for _, n := range c.nodes[2*perCity:] {
		if err := until(ctx, func() error { return c.same(ctx, c.nodes[0], n) }); err != nil {
			return 0, err
		}
	}
	return time.Since(begin), nil
}

// same fails unless two nodes hold the same. Each node is a primary of every partition.
func (c *cities) same(ctx context.Context, a, b *fleet.Node) error {
	_, ofA, errA := c.ask(ctx, a, "GET /cluster/digest", nil, "")
	_, ofB, errB := c.ask(ctx, b, "GET /cluster/digest", nil, "")
	if err := errors.Join(errA, errB); err != nil || bytes.Equal(ofA, ofB) {
		return err
	}
	return fmt.Errorf("%s and %s differ", a.Name, b.Name)
}

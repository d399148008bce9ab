package main

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	overloadKeys = 5000
	maxMultiple  = 10
)

// overloadServers are the servers for which a neighbour is defined.
var overloadServers = []string{base, "dunlin-earlier", "etcd"}

func (s *settings) overloadFlags(f *flag.FlagSet) {
	f.IntVar(&s.Share, "share", 20, "percent of a processor for each node of --overload; needs root; 0: no limit")
	s.Multiples = []float64{0.5, 1, 1.3, 1.7, 2.5}
	const help = "comma list of the ascending multiples of the peak that --overload offers, or none; default: 0.5,1,1.3,1.7,2.5"
	f.Func("multiples", help, func(list string) error {
		s.Multiples = nil
		if list == "none" {
			return nil
		}
		last := 0.0
		for word := range strings.SplitSeq(list, ",") {
			x, err := strconv.ParseFloat(word, 64)
			if err != nil || !(x > last && x <= maxMultiple) {
				return fmt.Errorf("%q is no number above %v and up to %d", word, last, maxMultiple)
			}
			s.Multiples, last = append(s.Multiples, x), x
		}
		return nil
	})
}

// completeOverload sets the defaults of --overload, and checks its flags.
func (s *settings) completeOverload(f *flag.FlagSet) error {
	if !given(f, "rounds") {
		s.Rounds = 3
	}
	if !given(f, "warmup") {
		s.Warmup = 3 * time.Second
	}
	if !given(f, "connections") {
		s.Connections = 256 // fewer may leave a part of the share unused
	}
	if s.only == "" {
		s.only = base
		if s.earlier != "" {
			s.only += ",dunlin-earlier"
		}
		if _, err := find(s.bin, "etcd"); err == nil {
			s.only += ",etcd"
		}
	}
	for name := range strings.SplitSeq(s.only, ",") {
		if !slices.Contains(overloadServers, name) {
			return fmt.Errorf("--servers: %q is none of %s", name, strings.Join(overloadServers, ", "))
		}
	}
	if s.Share != 0 && (s.Share < 5 || s.Share > 200) { // Linux takes no quota below 1 ms
		return fmt.Errorf("--share: %d is out of range; use 5..200, or 0 for no limit", s.Share)
	}
	return nil
}

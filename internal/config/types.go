package config

import (
	"fmt"
	"math"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/idna"

	"github.com/dunlindb/dunlin/internal/model/quorum"
)

// Quorum is a value of r or w, as package quorum reads it.
type Quorum string

// UnmarshalText accepts one, local, each, quorum, all in any case, or a number from 1.
func (q *Quorum) UnmarshalText(text []byte) error {
	s, err := quorum.Canonical("w", strings.TrimSpace(string(text)), maxN) // Validate refuses each for r
	if err != nil {
		return fmt.Errorf("%q is no number of replicas; use 1 or more, or a word: one, local, quorum, all, or for writes each", text)
	}
	*q = Quorum(s)
	return nil
}

// Size is a number of bytes.
type Size int64

// Units of Size.
const (
	KiB Size = 1 << 10
	MiB Size = 1 << 20
	GiB Size = 1 << 30
	TiB Size = 1 << 40
)

var units = []struct {
	suffix string
	size   Size
}{
	{"tib", TiB}, {"gib", GiB}, {"mib", MiB}, {"kib", KiB},
	{"ti", TiB}, {"gi", GiB}, {"mi", MiB}, {"ki", KiB},
	{"tb", 1e12}, {"gb", 1e9}, {"mb", 1e6}, {"kb", 1e3},
	{"t", TiB}, {"g", GiB}, {"m", MiB}, {"k", KiB}, {"b", 1},
}

var thousands = regexp.MustCompile(`\.[0-9]{3}$`)

// UnmarshalText accepts a number of bytes with an optional unit: KiB, MiB, GiB,
// TiB (also Ki or K, and so on) are powers of 1024, kB, MB, GB, TB powers of 1000.
func (s *Size) UnmarshalText(text []byte) error {
	word := strings.ToLower(strings.TrimSpace(string(text)))
	unit := Size(1)
	for _, u := range units {
		if rest, ok := strings.CutSuffix(word, u.suffix); ok {
			word, unit = strings.TrimSpace(rest), u.size
			break
		}
	}
	v, err := strconv.ParseFloat(word, 64)
	bytes := v * float64(unit)
	// Without a unit, 0.05 may be meant as a share, and 1.000 as a thousand.
	if unit == 1 && (v != math.Trunc(v) || thousands.MatchString(word)) {
		err = strconv.ErrSyntax
	}
	if err != nil || math.IsNaN(bytes) || bytes < 0 || bytes >= math.MaxInt64 {
		return fmt.Errorf("%q is no size; use a number of bytes or e.g. 512KiB, 1MiB, 2GiB", text)
	}
	*s = Size(bytes)
	return nil
}

// String is the shortest exact form, e.g. 1MiB.
func (s Size) String() string {
	for _, u := range units[:4] {
		if s >= u.size && s%u.size == 0 {
			return strconv.FormatInt(int64(s/u.size), 10) + strings.ToUpper(u.suffix[:1]) + "iB"
		}
	}
	return strconv.FormatInt(int64(s), 10) + "B"
}

// Rate is a number of bytes a second.
type Rate int

// bitUnit matches the units in which people give the speed of a network, such as Mb.
var bitUnit = regexp.MustCompile(`[KMGT]i?b`)

// UnmarshalText accepts a Size, with or without /s after it. It refuses bits, which a Size would read as eight times the rate.
func (r *Rate) UnmarshalText(text []byte) error {
	if bitUnit.Match(text) {
		return fmt.Errorf("%q counts bits; use bytes a second, e.g. 16MiB/s or 100MB/s", text)
	}
	var s Size
	if err := s.UnmarshalText([]byte(strings.TrimSuffix(strings.ToLower(strings.TrimSpace(string(text))), "/s"))); err != nil {
		return fmt.Errorf("%q is no rate; use bytes a second, e.g. 16MiB/s or 100MB/s", text)
	}
	*r = Rate(min(s, math.MaxInt))
	return nil
}

// String is the form that UnmarshalText accepts.
func (r Rate) String() string { return Size(r).String() + "/s" }

// Free is the disk guard: how much of a file system must stay free. At most
// one field is set.
type Free struct {
	Auto    bool
	Bytes   Size
	Percent float64 // 0..100
}

// UnmarshalText accepts auto, a Size, or a percentage such as 5%.
func (f *Free) UnmarshalText(text []byte) error {
	word := strings.ToLower(strings.TrimSpace(string(text)))
	if word == "auto" {
		*f = Free{Auto: true}
		return nil
	}
	if number, ok := strings.CutSuffix(word, "%"); ok {
		v, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
		if err != nil || !(v >= 0 && v < 100) {
			return fmt.Errorf("%q is no percentage of the disk; use e.g. 5%%, 1GiB or auto", text)
		}
		*f = Free{Percent: v}
		return nil
	}
	var s Size
	if err := s.UnmarshalText(text); err != nil {
		return fmt.Errorf("%q is no amount of free space; use e.g. 1GiB, 5%% or auto", text)
	}
	*f = Free{Bytes: s}
	return nil
}

// String is the form that UnmarshalText accepts.
func (f Free) String() string {
	switch {
	case f.Auto:
		return "auto"
	case f.Percent > 0:
		return strconv.FormatFloat(f.Percent, 'g', -1, 64) + "%"
	}
	return f.Bytes.String()
}

// Of returns the bytes that must stay free on a file system of total bytes.
// Auto is the larger of 5 % and 1 GiB, but never more than a quarter of the
// file system, so that a small volume can be used at all.
func (f Free) Of(total int64) int64 {
	switch {
	case f.Auto:
		return min(max(total/20, int64(GiB)), total/4)
	case f.Percent > 0:
		return int64(float64(total) * f.Percent / 100)
	}
	return int64(f.Bytes)
}

// Cache is the memory for records that were used lately.
type Cache struct {
	Auto  bool // a share of what there is
	Bytes Size
}

// What Auto is at least and at most.
const (
	cacheLeast = 64 * MiB
	cacheMost  = GiB
	cacheShare = 64 // the part of it: one of so many
)

// UnmarshalText accepts auto, off and a Size.
func (c *Cache) UnmarshalText(text []byte) error {
	if word := strings.ToLower(strings.TrimSpace(string(text))); word == "auto" || slices.Contains(offWords, word) {
		*c = Cache{Auto: word == "auto"}
		return nil
	}
	var s Size
	if err := s.UnmarshalText(text); err != nil {
		return fmt.Errorf("%q is no amount of memory; use e.g. 64MiB, 1GiB, 0 or auto", text)
	}
	*c = Cache{Bytes: s}
	return nil
}

// String is the form that UnmarshalText accepts.
func (c Cache) String() string {
	if c.Auto {
		return "auto"
	}
	return c.Bytes.String()
}

// Of returns the bytes to keep where a node may use so much memory; 0: it is not known how much. Auto is a sixty-fourth of it
// in whole MiB, from 64 MiB to 1 GiB.
func (c Cache) Of(memory uint64) Size {
	if !c.Auto {
		return c.Bytes
	}
	share := Size(min(memory/cacheShare, uint64(cacheMost))) / MiB * MiB
	return max(share, cacheLeast)
}

// Seed is a gossip address to start with, and the name of the node there when
// it is a founder.
type Seed struct {
	Name string // empty: any node, not a founder
	Addr string // host:port of gossip
}

// UnmarshalText accepts name@host:port and host:port.
func (s *Seed) UnmarshalText(text []byte) error {
	word := strings.TrimSpace(string(text))
	name, addr, named := strings.Cut(word, "@")
	if !named {
		name, addr = "", word
	}
	host, port, err := net.SplitHostPort(addr)
	if err != nil || host == "" || !validPort(port, 1) {
		return fmt.Errorf("%q is no seed; use name@host:port or host:port with the gossip port of that node", word)
	}
	if named && checkName(name) != nil {
		return fmt.Errorf("%q is no seed: %w", word, checkName(name))
	}
	*s = Seed{Name: name, Addr: addr}
	return nil
}

// String is the form that UnmarshalText accepts.
func (s Seed) String() string {
	if s.Name == "" {
		return s.Addr
	}
	return s.Name + "@" + s.Addr
}

// Origin is a site as browsers name it: scheme://host, with a port that is not the scheme's own.
type Origin string

// UnmarshalText accepts the address of a site, in any case and with a slash at its end.
func (o *Origin) UnmarshalText(text []byte) error {
	if strings.TrimSpace(string(text)) == "*" {
		return fmt.Errorf("%q would trust every site; list each origin, such as https://app.example.com,http://localhost:3000", text)
	}
	u, err := url.Parse(strings.ToLower(strings.TrimSpace(string(text))))
	if err != nil || u.Scheme == "" || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "" || u.User != nil {
		return fmt.Errorf("%q is no origin; use scheme://host or scheme://host:port, such as https://admin.example.com", text)
	}
	host := strings.TrimSuffix(u.Host, ":")
	if ascii, err := idna.Lookup.ToASCII(u.Hostname()); err == nil { // browsers send a name with other letters as xn--…
		host = strings.Replace(host, u.Hostname(), ascii, 1)
	}
	if ports := map[string]string{"http": ":80", "https": ":443"}; ports[u.Scheme] != "" {
		host = strings.TrimSuffix(host, ports[u.Scheme])
	}
	*o = Origin(u.Scheme + "://" + host)
	return nil
}

package antientropy

import (
	"encoding/binary"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/ring"
	"github.com/dunlindb/dunlin/vclock"
)

// EndpointDiff lists the keys of some ranges that the sender does not hold alike. Only peers for which Deps.CanDiff holds serve it.
const EndpointDiff = "sync.diff"

const (
	printSize = 8
	maxPrints = 8192 // in one request
)

// fingerprint returns the beginning of an entry's digest, which covers bucket and key. A damaged entry has none, so it is always listed.
func fingerprint(k *replica.KeyEntry) (print uint64, ok bool) {
	return binary.BigEndian.Uint64(k.Digest[:]), !k.Corrupt && !k.Incomplete && k.Digest != vclock.Digest{}
}

// probe is a range, with the fingerprints of the sender's records in it.
type probe struct {
	replica.Range
	prints []uint64
}

type diffRequest struct {
	epoch  uint64
	probes []probe
}

// prints counts the fingerprints of all probes.
func (r *diffRequest) prints() (n int) {
	for i := range r.probes {
		n += len(r.probes[i].prints)
	}
	return n
}

func (r *diffRequest) encode() []byte {
	e := begin(3)
	defer e.Free()
	e.Uint(r.epoch)
	e.Array(7 * len(r.probes))
	var flat []byte
	for i := range r.probes {
		p := &r.probes[i]
		e.Uint(uint64(p.Partition))
		e.Raw(p.Leaves[:])
		for _, s := range []string{p.After.Bucket, p.After.Key, p.Until.Bucket, p.Until.Key} {
			e.String(s)
		}
		flat = flat[:0]
		for _, print := range p.prints {
			flat = binary.BigEndian.AppendUint64(flat, print)
		}
		e.Raw(flat)
	}
	return e.Copy()
}

func decodeDiffRequest(b []byte) (r diffRequest, err error) {
	d := open(b, 3)
	r.epoch = d.Uint()
	left := maxPrints
	for range groups(d, 7, maxSpans) {
		var p probe
		p.Partition = d.Count(ring.MaxNumbered - 1)
		d.Fixed(p.Leaves[:])
		p.After = replica.Cursor{Bucket: d.String(maxBucket), Key: d.String(maxKey)}
		p.Until = replica.Cursor{Bucket: d.String(maxBucket), Key: d.String(maxKey)}
		flat := d.Raw(printSize * left)
		for ; len(flat) >= printSize; flat = flat[printSize:] {
			p.prints = append(p.prints, binary.BigEndian.Uint64(flat))
		}
		if len(flat) != 0 {
			d.Fail("a broken fingerprint")
		}
		left -= len(p.prints)
		r.probes = append(r.probes, p)
	}
	return r, d.Done()
}

// diffReply answers the first probes of a request, at least one.
type diffReply struct {
	others  keysReply      // for each probe: the records whose fingerprints it lacks
	held    bitmap         // for each fingerprint of the request: the peer holds that record
	stopped replica.Cursor // the last probe is answered up to this key; zero: to its end
}

func (r *diffReply) encode() []byte {
	e := begin(5)
	defer e.Free()
	e.Raw(r.others.encode())
	e.Raw(r.held)
	e.String(r.stopped.Bucket)
	e.String(r.stopped.Key)
	return e.Copy()
}

func decodeDiffReply(b []byte) (r diffReply, err error) {
	d := open(b, 5)
	others := d.Raw(len(b))
	r.held = d.Raw(maxPrints / 8)
	r.stopped = replica.Cursor{Bucket: d.String(maxBucket), Key: d.String(maxKey)}
	if err := d.Done(); err != nil {
		return diffReply{}, err
	}
	r.others, err = decodeKeysReply(others)
	return r, err
}

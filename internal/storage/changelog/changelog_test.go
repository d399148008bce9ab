package changelog

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/dunlindb/dunlin/internal/model/replica"
)

// The tests of the rules need a store, and are in package storage.

const goldenEntry = "6500000000000000010000000000000002 000000000000000300046b6579dca67a78"

const goldenAlarm = "65000000000000000100000000000000022c70e12b7a0646f92279f427c7b38e73 00036b6579a732df72"

func TestEntryKeepsItsFormat(t *testing.T) {
	k, v := encodeEntry(1, 2, 3, 4, "key")
	if got := fmt.Sprintf("%x %x", k, v); got != goldenEntry || len(k)+len(v) != EntrySize(3) {
		t.Errorf("%s", got)
	}
	for i := range 8 * (len(k) + len(v)) {
		b := slices.Concat(k, v)
		b[i/8] ^= 1 << (i % 8)
		if e, err := decodeEntry(b[:len(k)], b[len(k):]); err == nil {
			t.Errorf("with bit %d changed: %+v", i, e)
		}
	}
}

func FuzzEntry(f *testing.F) {
	k, v := encodeEntry(1, 2, 3, 4, "key")
	f.Add(k, v)
	k, v = encodeAlarm(1, 2, 3, "key")
	f.Add(k, v)
	f.Fuzz(func(t *testing.T, k, v []byte) {
		if e, err := decodeEntry(k, v); err == nil && !bytes.Contains(v, e.key) {
			t.Errorf("%+v", e)
		}
		if a, of, err := decodeAlarm(k, v); err == nil && !bytes.Contains(v, []byte(of.Key)) {
			t.Errorf("%+v, %+v", a, of)
		}
		_, _ = decodeHead(k, v)
	})
}

func TestHeadIsStoredWhole(t *testing.T) {
	want := head{1, 2, 3, 4, 5, 6, 7, []run{{1 << 63, 9}}, membership{
		10, 11, []Member{{[16]byte{1}, true, true}}, scope{[2]uint64{12, 13}, 14}, scope{[2]uint64{15, 16}, 17},
		newDuty(18, []int{0, 65535}), duty{19, 20, []byte{1}}, true,
	}, alarms{21, 22, Walk{Values, []byte{0xff}}, 23}, true}
	k, v, err := encodeHead("b", want)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := decodeHead(k, v); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	if _, err := decodeHead(headKey("other"), v); err == nil {
		t.Error("the head is read under another bucket")
	}
}

func TestRunsAreBounded(t *testing.T) {
	var h head
	for id := range uint64(maxRuns + 1) {
		h.beginRun(id + 1)
	}
	if len(h.Runs) != maxRuns || h.knows(replica.LogPosition{Run: 1}) || !h.knows(replica.LogPosition{Run: 2}) {
		t.Errorf("%d runs, from %+v", len(h.Runs), h.Runs[0])
	}
}

func TestRecentIsBounded(t *testing.T) {
	var r recent
	key := func(i int) name { return name{key: fmt.Sprintf("%04000d", i)} }
	const keys = 3 * generationBytes / 4000
	for i := range keys {
		r.put(key(i), uint64(i+1))
	}
	if r.get(key(0)) != 0 || r.get(key(keys*2/3)) != keys*2/3+1 || r.get(key(keys-1)) != keys {
		t.Errorf("%d and %d keys", len(r.young), len(r.old))
	}
}

func TestAlarmKeepsItsFormat(t *testing.T) {
	k, v := encodeAlarm(1, 2, 3, "key")
	if got := fmt.Sprintf("%x %x", k, v); got != goldenAlarm {
		t.Errorf("%s", got)
	}
	if a, of, err := decodeAlarm(k, v); a != alarmOf(2, "key") || of.Key != "key" || of.Slice != 3 || len(k)+len(v) != AlarmSize(3) {
		t.Errorf("%+v, %+v, %v", a, of, err)
	}
	for i := range 8 * (len(k) + len(v)) {
		b := slices.Concat(k, v)
		b[i/8] ^= 1 << (i % 8)
		if a, _, err := decodeAlarm(b[:len(k)], b[len(k):]); err == nil {
			t.Errorf("with bit %d changed: %+v", i, a)
		}
	}
}

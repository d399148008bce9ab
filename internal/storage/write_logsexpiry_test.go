package storage

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/dunlindb/dunlin/internal/model/replica"
	"github.com/dunlindb/dunlin/internal/storage/changelog"
	"github.com/dunlindb/dunlin/vclock"
)

func putExpiring(tb testing.TB, s *Store, key string, n uint64, expiry time.Time, fill replica.Fill) replica.Statement {
	tb.Helper()
	o := peerObject(2, n, "v")
	o.Siblings[0].Expiry = expiry.UnixMilli()
	ack, err := s.Merge(tb.Context(), logKey(key), o, replica.MergeOptions{Fill: fill})
	must(tb, err)
	return replica.Statement{Key: logKey(key), Digest: ack.Digest}
}

func TestExpiryIsLoggedASecondLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := openDisk(t, newDisk(t), Options{})
		startLog(t, s)
		in := func(seconds time.Duration) time.Time { return time.Now().Add(seconds * time.Second) }
		putExpiring(t, s, "renewed", 1, in(1), replica.FillNone)
		putExpiring(t, s, "renewed", 2, in(100), replica.FillNone)
		putExpiring(t, s, "soon", 1, in(2), replica.FillNone)
		putExpiring(t, s, "quiet", 1, in(4), replica.FillFirst)
		second := peerObject(3, 1, "sibling")
		second.Siblings[0].Expiry = in(50).UnixMilli()
		_, err := s.Merge(t.Context(), logKey("soon"), second, replica.MergeOptions{})
		must(t, err)
		at := logEnd(t, s)
		for _, step := range []struct {
			sleep time.Duration
			want  []string
		}{
			{2900 * time.Millisecond, nil}, {200 * time.Millisecond, []string{"soon"}}, {2 * time.Second, []string{"quiet"}},
			{46 * time.Second, []string{"soon"}}, {50 * time.Second, []string{"renewed"}}, {time.Hour, nil},
		} {
			time.Sleep(step.sleep)
			at = wantLog(t, s, at, step.want...)
		}
	})
}

func TestReapingOfAnExpiredValueIsLogged(t *testing.T) {
	var clock logClock
	disk, o := newDisk(t), Options{Now: clock.now, Partitions: 2}
	s, _ := openDisk(t, disk, o)
	startLog(t, s)
	expired := putExpiring(t, s, "expired", 1, clock.now().Add(time.Second), replica.FillNone)
	ks := []replica.Statement{tombstone(t, s, logKey("deleted")), expired}
	at := logEnd(t, s)
	clock.pass(time.Minute)
	tidyLogs(t, s)
	at = wantLog(t, s, at, "expired")
	enter(t, s, 1, 1, true, ks...)
	if n, err := s.Remove(t.Context(), 1, 1, ks); n != 2 || err != nil {
		t.Fatal(n, err)
	}
	wantLog(t, s, at, "expired")
}

// putAllKinds writes keys in which a value expires after so many seconds: 10, 20, 30 and 40.
func putAllKinds(t *testing.T, s *Store) {
	merge := func(k replica.Key, actor byte, value string, seconds time.Duration) {
		o := peerObject(actor, 1, value)
		if seconds > 0 {
			o.Siblings[0].Expiry = time.Now().Add(seconds * time.Second).UnixMilli()
		}
		_, err := s.Merge(t.Context(), k, o, replica.MergeOptions{})
		must(t, err)
	}
	merge(logKey("alone"), 2, "v", 10)
	merge(replica.Key{Partition: 3, Bucket: "b", Key: "far"}, 2, "v", 20)
	merge(logKey("small"), 2, "v", 30) // no header shows an expiry beside a lasting winner
	merge(logKey("small"), 3, "v", 0)
	merge(logKey("large"), 2, "v", 40)
	merge(logKey("large"), 3, noise("v", 1000)+strings.Repeat("compressed", 100), 0)
	merge(logKey("lasting"), 2, "v", 0)
	for _, bucket := range []string{"a", "c"} {
		merge(replica.Key{Partition: 2, Bucket: bucket, Key: "other"}, 2, "v", 10)
	}
}

// alarmKeys returns the index's keys of all alarms, the earliest first. They are longer than those of entries.
func alarmKeys(t *testing.T, s *Store) []string {
	return slices.DeleteFunc(rawKeys(t, s, changelog.SpaceEntry), func(k string) bool { return len(k) == 17 })
}

// editHead changes the JSON of the log's head.
func editHead(t *testing.T, s *Store, change func(map[string]json.RawMessage)) {
	key := []byte(rawKeys(t, s, changelog.SpaceHead)[0])
	edit(t, s, key, func(v []byte) []byte {
		var fields map[string]json.RawMessage
		must(t, json.Unmarshal(v[:len(v)-4], &fields))
		change(fields)
		v, err := json.Marshal(fields)
		must(t, err)
		return binary.BigEndian.AppendUint32(v, uint32(xxhash.Sum64(slices.Concat(key, v))))
	})
}

func TestEveryExpiryIsLoggedOnTime(t *testing.T) {
	for _, history := range []string{"restart", "power cut", "written before the log", "release 0.4", "damaged alarm"} {
		t.Run(history, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk, o := newDisk(t), Options{Partitions: 4}
				s, _ := openDisk(t, disk, o)
				if history != "written before the log" {
					startLog(t, s)
				}
				putAllKinds(t, s)
				startLog(t, s)
				synctest.Wait()
				at := logEnd(t, s)
				switch history {
				case "release 0.4":
					editHead(t, s, func(fields map[string]json.RawMessage) { delete(fields, "alarms") })
				case "damaged alarm":
					edit(t, s, []byte(alarmKeys(t, s)[1]), func(v []byte) []byte { v[0] ^= 1; return v })
				case "power cut":
					must(t, disk.PowerCut())
				}
				_ = s.Close()
				time.Sleep(15 * time.Second) // the first key expires while the node is down
				s, _ = openDisk(t, disk, o)
				startLog(t, s)
				time.Sleep(time.Second)
				for _, key := range []string{"alone", "far", "small", "large"} {
					at = wantLog(t, s, at, key)
					time.Sleep(10 * time.Second)
				}
				time.Sleep(10 * time.Minute)
				wantLog(t, s, at)
				if keys := alarmKeys(t, s); len(keys) > 0 {
					t.Errorf("alarms stay: %q", keys)
				}
			})
		})
	}
}

// One step of a walk, and one commit of alarms, take only some of the keys.
func TestManyKeysExpireAtOnce(t *testing.T) {
	const keys = 5000
	var clock logClock
	s := openMemory(t, Options{Now: clock.now})
	o := peerObject(2, 1, "v")
	o.Siblings[0].Expiry = clock.now().Add(24 * time.Hour).UnixMilli()
	mergeMany(t, s, keys/2, func(i int) string { return fmt.Sprint("before", i) }, o)
	startLog(t, s)
	tidyLogs(t, s)
	mergeMany(t, s, keys/2, func(i int) string { return fmt.Sprint("after", i) }, o)
	if st := s.logs.Stats(); st.Expiries != keys {
		t.Errorf("%+v", st)
	}
	at := logEnd(t, s)
	clock.pass(24*time.Hour + time.Second)
	tidyLogs(t, s)
	got := keysOfPage(scanLog(t, s, replica.LogScan{From: at, Ahead: true}))
	if st := s.logs.Stats(); len(slices.Compact(slices.Sorted(slices.Values(got)))) != keys || len(got) != keys || st.Expiries != 0 {
		t.Errorf("%d entries; %+v", len(got), st)
	}
}

func TestAHeartbeatLeavesOneAlarm(t *testing.T) {
	var clock logClock
	s := openMemory(t, Options{Now: clock.now})
	startLog(t, s)
	for i := range uint64(10) {
		putExpiring(t, s, "service", i+1, clock.now().Add(15*time.Second), replica.FillNone)
		clock.pass(5 * time.Second)
	}
	if keys := rawKeys(t, s, changelog.SpaceEntry); len(keys) != 2 {
		t.Errorf("want an entry and an alarm: %q", keys)
	}
	must(t, s.SetLogs(t.Context(), nil))
	if tidyLogs(t, s); len(rawKeys(t, s, changelog.SpaceEntry)) > 0 {
		t.Error("an alarm has outlived its log")
	}
}

func TestTheAlarmsOfOneRecordFitATransaction(t *testing.T) {
	s, _ := openTest(t, t.TempDir(), Options{})
	var o vclock.Object
	for i := range uint64(1000) {
		o.Siblings = append(o.Siblings, peerObject(2, i+1, "v").Siblings[0])
		o.Siblings[i].Expiry, o.Context = time.Now().Add(time.Hour).UnixMilli()+int64(i), peerObject(2, i+1, "v").Context
	}
	for _, letter := range []string{"a", "b"} { // the walk meets the first key
		_, err := s.Merge(t.Context(), logKey(strings.Repeat(letter, 1024)), o, replica.MergeOptions{})
		must(t, err)
		startLog(t, s)
		tidyLogs(t, s)
	}
	if n := len(alarmKeys(t, s)); n < 2*100 {
		t.Errorf("%d alarms", n)
	}
}

func TestALogOwesTheExpiriesThatTheDiskRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var full atomic.Bool
		s, _ := openDisk(t, newDisk(t), Options{Commit: func(commit func() error) error {
			if full.Load() {
				return notWritten{errors.New("no room")}
			}
			return commit()
		}})
		startLog(t, s)
		putExpiring(t, s, "service", 1, time.Now().Add(time.Second), replica.FillNone)
		at := logEnd(t, s)
		for _, refuses := range []bool{true, false} {
			full.Store(refuses)
			time.Sleep(3 * time.Second)
			if page := scanLog(t, s, replica.LogScan{From: at}); page.Owes != refuses || (len(page.Entries) == 0) != refuses {
				t.Errorf("the disk refuses: %v; %+v", refuses, page)
			}
		}
	})
}

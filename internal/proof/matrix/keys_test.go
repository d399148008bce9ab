package matrix

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/dunlindb/dunlin/client"
)

var (
	many = records(300, 8)
	// long fills more than one page of an export, and its first page fills a pipe.
	long = records(1100, 200)
	// slow takes 8 s at slowRate. So do the slowBuckets, which have an eighth of it each.
	slow        = records(80, 1<<10)
	slowBuckets = strings.Split("s1,s2,s3,s4,s5,s6,s7,s8", ",")
)

const slowRate = "10KiB"

// busyWrites is more than a key remembers of writes with an Idempotency-Key. A retry on such a key needs more care.
const busyWrites = 70

// prepareData stores what the rows of TestCommands read and replace. It runs before the fault, so n1 has a copy of everything.
func prepareData(x *cell) {
	x.setProperties("strong", client.Properties{"consistency": "strong"})
	for _, kind := range []string{client.TypeCounter, client.TypeSet, client.TypeDocument} {
		x.setProperties(kind, client.Properties{"type": kind})
	}
	for _, bucket := range followedBuckets {
		x.setProperties(bucket, client.Properties{"changes": "2h"})
	}
	x.awaitCalm(x.T)
	for _, bucket := range followedBuckets {
		x.put(bucket, "first", "old")
	}
	for _, key := range []string{"get", "put", "rm", "watched"} {
		x.put("plain", key, "old")
	}
	x.put("doomed", "k", "old")
	for _, key := range []string{"a/1", "a/2", "a/3"} {
		x.put("range", key, "old")
	}
	x.fill("many", many)
	x.fill("long", long)
	x.fill("slow", slow)
	for _, bucket := range slowBuckets {
		x.fill(bucket, slow[:len(slow)/len(slowBuckets)])
	}
	for range busyWrites {
		x.batch([]client.Op{client.AddOp("strong", "stock", 1), {Op: "put", Bucket: "strong", Key: "busy", Value: []byte("v")}})
	}
	x.batch([]client.Op{{Op: "delete", Bucket: "strong", Key: "busy"}})
	for _, bucket := range []string{"many", "slow"} {
		x.aside("backup", "save", x.path(bucket+".backup"), "--bucket", bucket)
	}
	prepareUsers(x)
}

// keyRows start after the nodes have noticed the fault. So do bulkRows, adminRows and userRows.
var keyRows = []row{
	{"kv get", "", func(x *cell) { x.prints("old", "plain", "get") }},
	{"kv put", "", writes("plain", "put", "new", "new")},
	{"kv put", "blind", writes("plain", "blind", "new", "new", "--blind")},
	{"kv put", "strong", writes("strong", "put", "new", "new")},
	{"kv put", "if-absent", writes("strong", "created", "new", "new", "--if-absent")},
	{"kv put", "if-match", writesIfMatch("swapped", "new", "new")},
	{"kv rm", "", writes("plain", "rm", absent)},
	{"kv rm", "if-match", writesIfMatch("removed", absent)},
	{"kv add", "", writes("counter", "k", "5", "5")},
	{"kv add", "busy strong key", writes("strong", "stock", fmt.Sprint(busyWrites+5), "5")},
	{"kv change-set", "", writes("set", "k", `["red"]`, "--add", "red")},
	{"kv patch", "", writes("document", "k", `{"a":1}`, `{"a":1}`)},
	{"kv watch", "", func(x *cell) { x.prints("old", "plain", "get", "--count", "1") }},
	{"changes", "once", changesOnce},
	{"kv ls", "buckets", func(x *cell) { x.prints("late") }},
	{"kv ls", "keys", func(x *cell) {
		var keys []string
		for _, r := range many {
			keys = append(keys, r.Key)
		}
		x.equal("the keys", strings.Fields(x.output("many")), keys)
	}},
	{"kv ls", "reverse", func(x *cell) {
		x.equal("the keys", strings.Fields(x.output("many", "--reverse", "--limit=1", "--before", many[2].Key)), []string{many[1].Key})
	}},
	{"kv rm-range", "", func(x *cell) {
		x.output("range", "--prefix=a/", "--before=a/3")
		x.equal("the keys that are left", len(x.list("range")), 1)
	}},
	{"lock", "", locks("free")},
	{"lock", "busy key", locks("busy")},
	{"lock", "once-per", func(x *cell) {
		args := []string{"strong", "cron", lockTTL, "--once-per=8760h", "--", "printenv", "DUNLIN_PERIOD"}
		if first, second := x.output(args...), x.output(args...); first == "" || second == first {
			x.Fatalf("the job should run once in a period, but the two commands printed %q and %q", first, second)
		}
	}},
	{"holder", "", func(x *cell) {
		x.hold("elected", "ann")
		x.equal("stdout", x.output("strong", "elected"), "ann\n")
	}},
}

// writes returns the test of a command whose first arguments are a bucket and a key. Afterwards the key must hold want.
func writes(bucket, key, want string, args ...string) func(*cell) {
	return func(x *cell) {
		x.output(append([]string{bucket, key}, args...)...)
		x.holds(bucket, key, want)
	}
}

// writesIfMatch is writes with the ETag of a strong key. A retry must not fail because the first attempt has changed the ETag.
func writesIfMatch(key, want string, args ...string) func(*cell) {
	return func(x *cell) {
		x.batch([]client.Op{{Op: "put", Bucket: "strong", Key: key, Value: []byte("old")}})
		writes("strong", key, want, append(args, "--if-match", x.object("strong", key).ETag)...)(x)
	}
}

// lockTTL lets a holder survive on a starved machine. The holder renews after a third of it.
const lockTTL = "--ttl=60s"

// locks returns the test that a command runs once under a lock, and that the lock is free afterwards.
func locks(key string) func(*cell) {
	return func(x *cell) {
		x.equal("stdout", x.output("strong", key, lockTTL, "--", "echo", "mine"), "mine\n")
		x.holds("strong", key, absent)
	}
}

var bulkRows = []row{
	{goClient, "", func(x *cell) { loadWithClient(x, "after", func() {}) }},
	{"import", "", func(x *cell) {
		file := filepath.Join(x.TempDir(), "records.ndjson")
		must(x.T, os.WriteFile(file, ndjson(many), 0o600))
		x.output("imported", file)
		x.sameRecords(x.list("imported"), many)
	}},
	{"export", "", func(x *cell) { x.sameRecords(x.parseRecords(x.output("many")), many) }},
	{"backup save", "", func(x *cell) {
		file := filepath.Join(x.TempDir(), "backup")
		x.output(file, "--bucket", "many")
		x.backupHas(file, len(many))
	}},
	{"restore", "", func(x *cell) {
		x.output(x.path("many.backup"), "--into", "restored")
		x.sameRecords(x.list("restored"), many)
	}},
	{"bench", "", func(x *cell) {
		x.start(benchArgs("bench-after", "--ops=60")...).reportsBench()
		if len(x.list("bench-after")) == 0 {
			x.Fatal("the bench has written nothing")
		}
	}},
}

func ndjson(records []record) (text []byte) {
	for _, r := range records {
		text = fmt.Appendf(text, "{\"key\":%q,\"value\":%q}\n", r.Key, r.Value)
	}
	return text
}

func (x *cell) parseRecords(text string) (out []record) {
	x.Helper()
	for line := range strings.Lines(text) {
		var r record
		must(x.T, json.Unmarshal([]byte(line), &r))
		out = append(out, r)
	}
	return out
}

func (x *cell) backupHas(file string, keys int) {
	x.Helper()
	if out := x.aside("backup", "verify", file); !strings.Contains(" "+strings.ReplaceAll(out, "\n", " "), fmt.Sprintf(" %d keys", keys)) {
		x.Fatalf("the backup should have %d keys, but verify says: %s", keys, out)
	}
}

// benchArgs describe a light load in which each operation writes a new key.
func benchArgs(bucket string, more ...string) []string {
	return append([]string{"--bucket", bucket, "--connections=3", "--warmup=0s", "--mix=put=100", "--dist=latest", "--value-size=32"}, more...)
}

// reportsBench waits for the report of a bench. A bench measures the nodes that it is given, and hides no failure by a retry. So it may
// end with failed operations, if it names the node.
func (p *process) reportsBench() {
	p.x.Helper()
	p.wait(func(x *cell, message string) bool { return x.namesN1(p.out() + message) })
	p.shows("operations/s")
}

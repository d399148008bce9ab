package matrix

import (
	"path/filepath"
	"slices"
	"strings"
)

// followedBuckets have the property changes, and the key "first".
var followedBuckets = []string{"followed", "followed-running"}

// changesOnce lists a bucket, and then gets a later write by its cursor file.
func changesOnce(x *cell) {
	args := []string{"followed", "--once", "--cursor-file", filepath.Join(x.TempDir(), "cursor")}
	x.prints(`"key":"first"`, args...)
	x.put("followed", "second", "new")
	out := x.output(args...)
	if !slices.Contains(x.parseRecords(out), record{Key: "second", Value: "new"}) || strings.Contains(out, `"reset"`) {
		x.Fatalf("the second run should go on with the new key, but prints %s", out)
	}
}

func changesRunning(x *cell) {
	p := x.start("followed-running")
	p.shows(`"caught_up"`)
	x.meetFault()
	for _, key := range []string{"second", "third"} {
		x.put("followed-running", key, "new")
		p.shows(`"key":"` + key + `"`)
	}
	p.interrupt()
	p.wait()
	x.equal("the resets", strings.Count(p.out(), `"reset"`), 1)
}

package seen

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"
)

func key(i int) []byte { return fmt.Appendf(nil, "o\x00\x01bucket\x00user%d", i) }

func TestNoKeyIsAbsentBeforeTheFilterIsComplete(t *testing.T) {
	f := New(1<<10, false)
	if f.Absent(key(1), nil) {
		t.Error("before Complete")
	}
	if f.Complete(); !f.Absent(key(1), nil) {
		t.Error("an empty filter has a key")
	}
}

func TestAnAddedKeyIsNeverAbsent(t *testing.T) {
	const keys = 50_000
	for _, c := range []struct{ bytes, percent int }{{2 * keys, 99}, {keys, 96}, {0, 0}} {
		f, absent := New(int64(c.bytes), false), 0
		for i := range keys {
			f.Add(key(i))
		}
		f.Complete()
		for i := range keys {
			if f.Absent(key(i), nil) {
				t.Fatalf("%d bytes: key %d is absent", c.bytes, i)
			}
			if f.Absent(key(keys+i), nil) {
				absent++
			}
		}
		if 100*absent < c.percent*keys {
			t.Errorf("%d bytes rule out %d of %d absent keys, want %d %%", c.bytes, absent, keys, c.percent)
		}
	}
}

func TestAnAuditPanicsAtAWrongAnswer(t *testing.T) {
	f := New(1<<10, Audited())
	f.Complete()
	f.Absent(key(1), func() bool { return false })
	f.Absent(key(2), func() bool { f.Add(key(2)); return true }) // a write came between the two looks
	defer func() {
		if recover() == nil {
			t.Error("the filter lacks a stored key, and the audit passes")
		}
	}()
	f.Absent(key(3), func() bool { return true })
}

// The linker ignores a flag that names no variable.
func TestTheStagesOfCIBuildWithTheAudit(t *testing.T) {
	lib, err := os.ReadFile("../../../.ci/lib")
	if err != nil || !strings.Contains(string(lib), "audit="+AuditFlag+"\n") {
		t.Errorf(".ci/lib does not set audit to %s: %v", AuditFlag, err)
	}
	if want := reflect.TypeFor[Filter]().PkgPath() + ".audit=on"; !strings.HasSuffix(AuditFlag, want) {
		t.Errorf("%s does not end with %s", AuditFlag, want)
	}
}

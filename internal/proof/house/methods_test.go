package house

import (
	"regexp"
	"testing"
)

// The central types do not grow. New state gets a type of its own, as changelog.Set and names.Index have. Lower a limit when methods leave.
func TestCentralTypesGetNoMoreMethods(t *testing.T) {
	all := sources(t)
	for _, c := range []struct {
		pkg, name string
		limit     int
	}{{"internal/storage", "Store", 225}, {"internal/cluster", "Cluster", 245}} {
		method, n := regexp.MustCompile(`(?m)^func \((\w+ )?\*?`+c.name+`\) `), 0
		for _, s := range all {
			if s.pkg == c.pkg && !s.test() {
				n += len(method.FindAllIndex(s.text, -1))
			}
		}
		if n == 0 || n > c.limit {
			t.Errorf("%s.%s has %d methods, at most %d; give the new state a type of its own", c.pkg, c.name, n, c.limit)
		}
	}
}

package house

import (
	"regexp"
	"testing"
)

// Cluster does not grow. New state gets a type of its own. Lower the limit when methods leave.
func TestClusterGetsNoMoreMethods(t *testing.T) {
	const limit = 245
	method, n := regexp.MustCompile(`(?m)^func \((\w+ )?\*?Cluster\) `), 0
	for _, s := range sources(t) {
		if s.pkg == "internal/cluster" && !s.test() {
			n += len(method.FindAllIndex(s.text, -1))
		}
	}
	if n == 0 || n > limit {
		t.Errorf("cluster.Cluster has %d methods, at most %d; give the new state a type of its own", n, limit)
	}
}

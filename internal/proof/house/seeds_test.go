package house

import (
	"bytes"
	"regexp"
	"slices"
	"testing"
)

// unseeded lists the test files that may draw new numbers.
var unseeded = []string{
	// Free ports and addresses.
	"cmd/dunlin/process_test.go",
	"internal/proof/browser/cluster_test.go",
	"internal/proof/e2e/tutorial_test.go",
	"internal/proof/openapi/cluster_test.go",
	// Tests outside the gate.
	"internal/node/routes_test.go",
	"internal/proof/e2e/faults_test.go",
	"internal/proof/e2e/torture_test.go",
	"internal/proof/e2e/upgrade_regions_test.go",
	"internal/proof/sim/mutants_test.go",
	"internal/proof/sim/sim_test.go",
	"internal/storage/bench_test.go",
}

// A new input may find an old fault, and would then stop a change that has nothing to do with the fault.
func TestTheGateDrawsNoNewInputs(t *testing.T) {
	draws := regexp.MustCompile(`[^.\w](rand\.(Int|Uint|Float|Exp|Norm|Perm|Shuffle|Read|Text|N\b)\w*|(rapid|quick)\.\w*Check)\(` +
		`|(seed :?=|rand\.New)[^,\n]*time\.Now`)
	for _, s := range testSources(t) {
		if !bytes.Contains(s.text, []byte("rand.")) && !bytes.Contains(s.text, []byte("Check(")) {
			continue // the expression is slow
		}
		if call := draws.Find(s.text); call != nil && !slices.Contains(unseeded, s.file) {
			t.Errorf("%s draws new inputs with %q: use tier.Seed, tier.Seeds or property.Check", s.file, call)
		}
	}
}

package checker

import "testing"

// In an lww bucket, a repetition with a sloppy quorum reads R primaries, too. It may win only if they need not hold the first attempt.
func TestASloppyRepetitionWhereTheLastWriterWins(t *testing.T) {
	for name, tc := range map[string]struct {
		primaries, finds int
		want             Rule
	}{
		"two hold it, two are read":  {2, 2, Lost},
		"one holds it, all are read": {1, 1, Lost},
		"one holds it, two are read": {1, 2, ""},
		"a hint may have counted":    {0, 1, ""},
		"the number read is unknown": {2, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			h := &History{Options: Options{N: 3, LWW: []string{"b"}}, Operations: []*Operation{
				put("a", 1, 2, Operation{Idempotent: "a", Primaries: tc.primaries}),
				put("b", 3, 4, Operation{}),
				put("a", 5, 6, Operation{Idempotent: "a", Again: true, Finds: tc.finds}),
			}}
			h.Final.Keys = map[string]FinalKey{"b/k": {Values: []string{"a"}}}
			check(t, h, tc.want)
		})
	}
}

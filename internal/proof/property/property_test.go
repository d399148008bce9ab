package property

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestEachCheckDrawsTheSameInputs(t *testing.T) {
	draw := func() (inputs []uint64) {
		Check(t, func(t *rapid.T) { inputs = append(inputs, rapid.Uint64().Draw(t, "input")) })
		return inputs
	}
	first, second := draw(), draw()
	if !slices.Equal(first, second) || slices.Min(first) == slices.Max(first) {
		t.Errorf("the inputs are\n%v and\n%v", first, second)
	}
}

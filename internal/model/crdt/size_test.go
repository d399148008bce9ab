package crdt

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// A refusal names the size of the JSON that the user has sent, and its estimate of what fits is right within 2%.
func TestARefusalForSizeSpeaksOfTheJSON(t *testing.T) {
	fields := func(n int) map[string]int {
		out := map[string]int{}
		for i := range n {
			out[fmt.Sprintf("%05d", i)] = 1
		}
		return out
	}
	for kind, c := range map[Type]struct {
		value func(n int) any
		items string
	}{
		Set:      {func(n int) any { return elements(0, n) }, "7000 elements"},
		Document: {func(n int) any { return map[string]any{strings.Repeat("long", 8): fields(n)} }, "7001 fields"},
	} {
		text := jsonOf(c.value(7000))
		_, err := newReplica(1).apply(put(kind, text))
		want := fmt.Sprintf("%d bytes of JSON with %s", len(text), c.items)
		if !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), want) {
			t.Fatalf("want a refusal of %s, got: %v", want, err)
		}
		fits := must(strconv.Atoi(regexp.MustCompile(`about (\d+) bytes of such`).FindStringSubmatch(err.Error())[1]))
		for percent, want := range map[int]error{98: nil, 102: ErrTooLarge} {
			n := 7000 * fits / len(text) * percent / 100
			if _, err := newReplica(1).apply(put(kind, jsonOf(c.value(n)))); !errors.Is(err, want) {
				t.Errorf("a %s of %d%% of the %d bytes that are said to fit: %v", kind, percent, fits, err)
			}
		}

		text = jsonOf(c.value(30_000))
		want = map[Type]string{Set: "30000 elements with 1080000 bytes", Document: fmt.Sprintf("%d bytes of JSON", len(text))}[kind]
		if _, err := ParseValue(kind, []byte(text)); !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), want) {
			t.Errorf("want a refusal of %s, got: %v", want, err)
		}
	}
}

// The figures are those of docs/types.md.
func TestWhatFitsIntoAKey(t *testing.T) {
	list := func(format string, n int) string {
		items := make([]string, n)
		for i := range items {
			items[i] = fmt.Sprintf(format, i)
		}
		return strings.Join(items, ",")
	}
	for _, c := range []struct {
		kind       Type
		item, form string
		fit, kB    int
	}{
		{Set, `"%036d"`, `[%s]`, 5349, 209},
		{Set, `"%06d"`, `[%s]`, 13797, 124},
		{Document, `"%05d":1`, `{%s}`, 13797, 138},
		{Document, `"%05d":1`, `{"` + strings.Repeat("n", 32) + `":{%s}}`, 5040, 50},
	} {
		text := fmt.Sprintf(c.form, list(c.item, c.fit))
		_, fits := newReplica(1).apply(put(c.kind, text))
		_, more := newReplica(1).apply(put(c.kind, fmt.Sprintf(c.form, list(c.item, c.fit+1))))
		if fits != nil || !errors.Is(more, ErrTooLarge) || (len(text)+500)/1000 != c.kB {
			t.Errorf("%d items %s in %s, %d bytes: %v; one more: %v", c.fit, c.item, c.form, len(text), fits, more)
		}
	}
}

package kv

import (
	"strings"
	"testing"
	"time"
)

func TestTheDateOfAFirstAttempt(t *testing.T) {
	const key, date = "019b0000-0001-7abc-8def-0123456789ab", 0x019b00000001
	for name, c := range map[string]struct {
		key        string
		age        time.Duration
		conditions Conditions
		want       int64
	}{
		"fresh":          {key: key, age: time.Second, want: date},
		"in capitals":    {key: strings.ToUpper(key), want: date},
		"in quotes":      {key: `"` + key + `"`, want: date},
		"with a suffix":  {key: key + "-17", want: date},
		"old":            {key: key, age: time.Hour},
		"ahead":          {key: key, age: -time.Hour},
		"conditional":    {key: key, conditions: Conditions{Match: &Versions{Any: true}}},
		"of HAProxy":     {key: "1765231558657-a-b", want: date},
		"of nginx":       {key: "1765231558.657-a", want: date},
		"another number": {key: "4006381333931-a"},
		"version 4":      {key: strings.Replace(key, "-7", "-4", 1)},
		"cut short":      {key: key[:35]},
		"no UUID":        {key: strings.Repeat("7", 40)},
	} {
		p := plain{lastWriteWins: true, now: func() time.Time { return time.UnixMilli(date).Add(c.age) }}
		w := Write{IdempotencyKey: c.key, Conditions: c.conditions}
		if got := p.firstAttempt(&w); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func FuzzFirstAttempt(f *testing.F) {
	f.Add("019b0000-0001-7abc-8def-0123456789ab")
	f.Add("1765231558.657-a")
	now := time.UnixMilli(1765231558657)
	p := plain{lastWriteWins: true, now: func() time.Time { return now }}
	f.Fuzz(func(t *testing.T, key string) {
		if at := p.firstAttempt(&Write{IdempotencyKey: key}); at != 0 && now.Sub(time.UnixMilli(at)).Abs() > maxAttemptAge {
			t.Errorf("%q dates a write at %d", key, at)
		}
	})
}

package kv

import (
	"strings"
	"testing"
	"time"
)

func TestTheDateOfAFirstAttempt(t *testing.T) {
	const key, date = "019b0000-0001-7abc-8def-0123456789ab", 0x019b00000001
	for name, c := range map[string]struct {
		key   string
		age   time.Duration
		retry bool
		want  int64
	}{
		"fresh":          {key: key, age: time.Second, want: date},
		"in capitals":    {key: strings.ToUpper(key), want: date},
		"in quotes":      {key: `"` + key + `"`, want: date},
		"with a suffix":  {key: key + "-17", want: date},
		"a prompt retry": {key: key, age: time.Minute, retry: true, want: date},
		"a wrong clock":  {key: key, age: time.Hour, want: date + time.Hour.Milliseconds()},
		"a late retry":   {key: key, age: time.Hour, retry: true},
		"version 4":      {key: strings.Replace(key, "-7", "-4", 1)},
		"cut short":      {key: key[:35]},
		"no UUID":        {key: strings.Repeat("7", 40)},
	} {
		p := plain{lastWriteWins: true, now: func() time.Time { return time.UnixMilli(date).Add(c.age) }}
		w := Write{IdempotencyKey: c.key}
		if c.retry {
			w.Since = new(uint64)
		}
		if got := p.firstAttempt(&w); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

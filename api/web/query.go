package web

import (
	"cmp"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

// MaxTimeout is the longest timeout that a request may ask for.
const MaxTimeout = 60 * time.Second

// Query is the parameters of a request. Each occurs at most once, and its route allows it.
type Query []Parameter

// Parameter is one parameter of a query, decoded.
type Parameter struct{ Name, Value string }

// Get returns a parameter, and whether it was given.
func (q Query) Get(name string) (value string, given bool) {
	for i := range q {
		if q[i].Name == name {
			return q[i].Value, true
		}
	}
	return "", false
}

// Value returns a parameter, or "" if it was not given.
func (q Query) Value(name string) string {
	value, _ := q.Get(name)
	return value
}

// aliases are other spellings of parameters.
var aliases = map[string]string{"W": "w", "R": "r"}

// ParseQuery reads the query of a URL. It refuses a parameter that is not allowed, or given twice.
func ParseQuery(raw string, allowed []string) (Query, *Problem) {
	var q Query
	for raw != "" {
		var part string
		if part, raw, _ = strings.Cut(raw, "&"); part == "" {
			continue
		}
		given, value, err := readParameter(part)
		if err != nil {
			return nil, BadParameter("", "the query cannot be read: "+err.Error()+"; write % as %25, & as %26 and ; as %3B")
		}
		name := given
		if alias, ok := aliases[given]; ok {
			name = alias
		}
		if !slices.Contains(allowed, name) {
			return nil, BadParameter(Shorten(given), fmt.Sprintf("unknown parameter %q; this request takes %s",
				Shorten(given), cmp.Or(strings.Join(allowed, ", "), "none")))
		}
		if _, twice := q.Get(name); twice {
			return nil, BadParameter(name, "parameter "+name+" is given twice")
		}
		q = append(q, Parameter{name, value})
	}
	if _, p := q.Boolean("trace", false); p != nil {
		return nil, p
	}
	return q, nil
}

// readParameter reads name=value, as url.ParseQuery does.
func readParameter(part string) (name, value string, err error) {
	if strings.Contains(part, ";") {
		return "", "", errors.New("invalid semicolon separator in query")
	}
	name, value, _ = strings.Cut(part, "=")
	if name, err = url.QueryUnescape(name); err != nil {
		return "", "", err
	}
	value, err = url.QueryUnescape(value)
	return name, value, err
}

// Shorten cuts a client's text to a length that fits into an error message.
func Shorten(s string) string {
	const most = 64
	if len(s) > most {
		return s[:most] + "…"
	}
	return s
}

// Boolean reads true, false, 1 or 0. It returns def if the parameter was not given.
func (q Query) Boolean(name string, def bool) (bool, *Problem) {
	s, given := q.Get(name)
	if !given {
		return def, nil
	}
	switch s {
	case "true", "1":
		return true, nil
	case "false", "0":
		return false, nil
	}
	return false, BadParameter(name, fmt.Sprintf("%s=%q; use true or false", name, Shorten(s)))
}

// Duration reads a duration from least to most. It returns def if the parameter was not given.
func (q Query) Duration(name string, def, least, most time.Duration) (time.Duration, *Problem) {
	s, given := q.Get(name)
	if !given {
		return def, nil
	}
	d, err := time.ParseDuration(s)
	if err != nil || d < least || d > most {
		return 0, BadParameter(name, fmt.Sprintf("%s=%q; use a duration from %s to %s, with the unit ms, s, m or h",
			name, Shorten(s), least, most))
	}
	return d, nil
}

// Timeout reads the parameter timeout. It returns def if the parameter was not given.
func (q Query) Timeout(def time.Duration) (time.Duration, *Problem) {
	return q.Duration("timeout", def, time.Millisecond, MaxTimeout)
}

// Number reads a decimal number from least to most. It returns def if the parameter was not given.
func (q Query) Number(name string, def, least, most int) (int, *Problem) {
	s, given := q.Get(name)
	if !given {
		return def, nil
	}
	n, err := decimal(s)
	if err != nil || n < least || n > most {
		return 0, BadParameter(name, fmt.Sprintf("%s=%q; use a number from %d to %d", name, Shorten(s), least, most))
	}
	return n, nil
}

// decimal reads a number without a sign.
func decimal(s string) (int, error) {
	n, err := strconv.ParseUint(s, 10, 31)
	return int(n), err
}

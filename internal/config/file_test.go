package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSettingsFilesAsPeopleWriteThem(t *testing.T) {
	for name, text := range map[string]string{
		"plain":          "# settings\naccess: required\nseeds: [n1@a:1, n2@b:2]\n",
		"of Windows":     "\ufeffaccess: required\r\nseeds:\r\n  - n1@a:1\r\n  - n2@b:2",
		"two documents":  "---\nseeds: n1@a:1,n2@b:2\n---\n# nothing\n---\naccess: required\n...\n---\n",
		"put together":   "\ufeffseeds: n1@a:1,n2@b:2\n\ufeffaccess: required\n",
		"JSON":           `{"access": "required", "seeds": ["n1@a:1", "n2@b:2"]}`,
		"alias and tags": "access: !!str required\nzone: &z n1@a:1\nseeds: [*z, n2@b:2]\n",
	} {
		got, err := parseFile("f", []byte(text))
		if err != nil || got["access"].Text != "required" || got["seeds"].Text != "n1@a:1,n2@b:2" {
			t.Errorf("%s: %v, %v", name, got, err)
		}
	}
	if got, err := parseFile("f", nil); err != nil || len(got) != 0 {
		t.Errorf("empty file: %v, %v", got, err)
	}
}

func TestRefusalsOfASettingsFileNameTheLine(t *testing.T) {
	for second, want := range map[string]string{
		"quorum: 2":            `f:2: unknown setting "quorum"; use one of access, `,
		"DUNLIN_MAX_VALUE: 2":  `f:2: unknown setting "DUNLIN_MAX_VALUE"; write max-value`,
		"---\nname: b":         "f:3: setting \"name\" is given twice, first at f:1",
		"---\n- a":             "f:3: expected lines",
		"seeds: {a: b}":        "f:2: setting \"seeds\": expected a plain value",
		"seeds:\n  - [x]":      "f:2: setting \"seeds\": a list may only hold plain values",
		"data: [/a, /b]":       "f:2: setting \"data\": takes one value",
		"access: []":           "f:2: setting \"access\": takes one value",
		"data: ~":              "f:2: setting \"data\": has no value",
		"secret: #hidden":      "f:2: setting \"secret\": has no value",
		"secret: &hidden":      "f:2: setting \"secret\": has no value",
		"secret: !hidden":      "f:2: setting \"secret\": a value that begins with !",
		"secret: !!hidden":     "f:2: setting \"secret\": a value that begins with !",
		"secret: !env hidden":  "f:2: setting \"secret\": a value that begins with !",
		"secret: *hidden":      "f:2: a value that begins with *",
		"secret=hidden: x":     "f:2: expected a colon and a space after \"secret\"",
		"n:\u00a03\nw: 2":      "f:2: a no-break space",
		"secret: @hidden":      "f:2: at or after this line",
		"# Gr\xfc\xdfe\nn: 3":  "f:2: invalid leading UTF-8 octet; save the file",
		"  access: required\n": "f:2: at or after this line",
	} {
		_, err := parseFile("f", []byte("name: n1\n"+second+"\n"))
		if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "\n") || strings.Contains(err.Error(), "hidden") {
			t.Errorf("%q: %v, want one line with %q", second, err, want)
		}
	}
}

func TestASettingsFileHasALimit(t *testing.T) {
	path := filepath.Join(t.TempDir(), "dunlin.yaml")
	if err := os.WriteFile(path, []byte(strings.Repeat("\n", maxFile+1)), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := LoadFile(path); err == nil || !strings.Contains(err.Error(), "larger than 1MiB") {
		t.Error(err)
	}
}

func FuzzParseFile(f *testing.F) {
	f.Add([]byte("a: &a [*a]\n---\nseeds: &s [*s]\n"))
	f.Add([]byte("\ufeffdata: ~/x\nsecret: !x ${A}\n"))
	f.Fuzz(func(t *testing.T, text []byte) {
		entries, err := parseFile("f", text)
		if err != nil && !strings.HasPrefix(err.Error(), "f:") {
			t.Errorf("no line in %v", err)
		}
		for flag, e := range entries {
			if got, err := Normalize(flag, e.Text); flag == "secret" && err == nil && got != e.Text {
				t.Errorf("the secret %q became %q", e.Text, got)
			}
		}
	})
}

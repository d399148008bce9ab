package config

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	offWords = []string{"off", "false", "no"}
	onWords  = []string{"on", "true", "yes"}

	// What shells, compose files, Kubernetes and templates replace. Here it has arrived unreplaced.
	reference       = `\$\{[^}]*\}|\$\([A-Za-z_][^)]*\)|\{\{.*\}\}`
	hasReference    = regexp.MustCompile(reference + `|(^|[/@:,])\$[A-Za-z_]`)
	isReference     = regexp.MustCompile(`^(` + reference + `|\$[A-Z_]+)$`) // a secret may contain any of these characters
	errNotExpanded  = errors.New("refers to a variable, which Dunlin does not expand; write the value itself")
	decimalWithZero = regexp.MustCompile(`^0+([0-9]+)$`)
)

// Normalize turns the text of a setting, from a flag, a variable or the file, into the form that the setting's type parses. It refuses
// text that would silently mean something else than it says. An error never contains a secret.
func Normalize(flag, text string) (string, error) {
	f := fields()[flag]
	kind, trimmed := f.Tag.Get("kind"), strings.TrimSpace(text)
	word := strings.ToLower(trimmed)
	switch {
	case kind == "secret":
		return normalizeSecret(flag, text)
	case kind == "path":
		return Path(text)
	case hasReference.MatchString(text):
		return "", fmt.Errorf("%q %w", text, errNotExpanded)
	case kind == "optional" && (word == "none" || slices.Contains(offWords, word)):
		return "", nil
	case kind == "word":
		return word, nil
	}
	switch f.Type {
	case reflect.TypeFor[bool]():
		return normalizeSwitch(word)
	case reflect.TypeFor[int]():
		return decimalWithZero.ReplaceAllString(trimmed, "$1"), nil // 010 is ten, not octal
	case reflect.TypeFor[time.Duration]():
		if _, err := time.ParseDuration(strings.ReplaceAll(word, " ", "")); err != nil {
			return "", fmt.Errorf("%q is no duration; use a number with the unit ms, s, m or h, such as 5s or 30m", text)
		}
		return strings.ReplaceAll(word, " ", ""), nil
	case reflect.TypeFor[slog.Level]():
		word = strings.Replace(word, "warning", "warn", 1)
		if new(slog.Level).UnmarshalText([]byte(word)) != nil {
			return "", fmt.Errorf("%q is unknown; use debug, info, warn or error", text)
		}
		return word, nil
	}
	return trimmed, nil
}

func normalizeSwitch(word string) (string, error) {
	switch {
	case word == "1" || slices.Contains(onWords, word):
		return "true", nil
	case word == "0" || slices.Contains(offWords, word):
		return "false", nil
	}
	return "", fmt.Errorf("%q is neither on nor off", word)
}

// normalizeSecret leaves a real secret as it is, with any spaces and line ends: running nodes use exactly these bytes.
func normalizeSecret(flag, text string) (string, error) {
	trimmed := strings.TrimSpace(text)
	word := strings.ToLower(trimmed)
	switch {
	case flag == "secret-accept" && trimmed == AcceptNone:
		return AcceptNone, nil
	case flag == "secret-accept" && slices.Contains(offWords, word):
		return "", nil
	case word == "none" || word == "null" || slices.Contains(offWords, word) || slices.Contains(onWords, word):
		return "", fmt.Errorf("%q would be the secret itself; remove the setting, or give a long random secret. If this word is the secret, give it by --%s-file", trimmed, flag)
	case isReference.MatchString(trimmed):
		return "", fmt.Errorf("%w, or give it by --%s-file", errNotExpanded, flag)
	}
	return text, nil
}

// Path returns the path that a text means: ~/ is the home directory, and spaces or a line end around it do not count. It refuses
// variables and quotes that no shell has removed. A path that exists exactly as written stays, because it may hold data.
func Path(text string) (string, error) {
	_, err := os.Lstat(text)
	exists, path := err == nil, strings.TrimSpace(text)
	switch {
	case exists && strings.HasPrefix(text, "~"):
		return "", fmt.Errorf("%q may mean a home directory, or %q, which exists; write that, or the full path", text, "./"+text)
	case exists:
		return text, nil
	case hasReference.MatchString(path):
		return "", fmt.Errorf("%q %w", text, errNotExpanded)
	case strings.IndexAny(path, `"'“”„‘’`) == 0:
		return "", fmt.Errorf("%s begins with a quote, which would be part of the name; remove the quotes", path)
	case strings.ContainsAny(path, "\r\n"):
		return "", fmt.Errorf("%q has a line end; give one path", text)
	case !strings.HasPrefix(path, "~"):
		return path, nil
	}
	home, err := os.UserHomeDir()
	if err != nil || path != "~" && !strings.HasPrefix(path, "~/") {
		return "", fmt.Errorf("the home directory of %q is not known; write the full path", path)
	}
	return filepath.Join(home, path[1:]), nil
}

package config

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestSecretsInFiles(t *testing.T) {
	dir := t.TempDir()
	for name, c := range map[string]struct{ content, secret, problem string }{
		"without a newline": {content: "open sesame", secret: "open sesame"},
		"with a newline":    {content: "open sesame\n", secret: "open sesame"},
		"of Windows":        {content: "open sesame\r\n", secret: "open sesame"},
		"with two newlines": {content: "open sesame\n\n", secret: "open sesame\n"},
		"with spaces":       {content: " open sesame ", secret: " open sesame "},
		"empty":             {problem: "is empty"},
		"a newline":         {content: "\n", problem: "is empty"},
		"another file":      {content: strings.Repeat("x", maxSecret+1), problem: "more than 4096 bytes"},
	} {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(c.content), 0o600); err != nil {
			t.Fatal(err)
		}
		got, err := Config{SecretFile: file}.WithSecret()
		if c.problem != "" {
			if err == nil || !strings.Contains(err.Error(), "--secret-file (DUNLIN_SECRET_FILE): ") || !strings.Contains(err.Error(), c.problem) {
				t.Errorf("%s: %v", name, err)
			}
		} else if err != nil || got.Secret != c.secret || got.SecretFile != "" {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	if _, err := (Config{SecretFile: filepath.Join(dir, "none")}).WithSecret(); err == nil || !strings.Contains(err.Error(), "DUNLIN_SECRET_FILE") {
		t.Errorf("a missing file: %v", err)
	}
	if got, err := (Config{Secret: "given"}).WithSecret(); err != nil || got.Secret != "given" {
		t.Errorf("no file: %+v, %v", got, err)
	}
}

func TestRequiredAccessNeedsALongSecret(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte("fifteen letters\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := (Config{SecretFile: file, Access: AccessRequired}).WithSecret(); err == nil || !strings.Contains(err.Error(), "has 15 characters") {
		t.Error(err)
	}
	for _, c := range []Config{{SecretFile: file}, {Secret: "sixteen letters.", Access: AccessRequired}} {
		if _, err := c.WithSecret(); err != nil {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestAcceptedSecrets(t *testing.T) {
	for setting, want := range map[string][]string{"": nil, AcceptNone: {""}, "old": {"old"}} {
		if got := (Config{SecretAccept: setting}).AcceptedSecrets(); !slices.Equal(got, want) {
			t.Errorf("%q: %q", setting, got)
		}
	}
}

func TestTheSecondSecretInAFile(t *testing.T) {
	c := Default()
	c.SecretAcceptFile = filepath.Join(t.TempDir(), "next")
	if _, err := c.WithSecret(); err == nil || !strings.Contains(err.Error(), "DUNLIN_SECRET_ACCEPT_FILE") {
		t.Errorf("a missing file: %v", err)
	}
	if err := os.WriteFile(c.SecretAcceptFile, []byte("the next one\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := c.WithSecret(); err != nil || !slices.Equal(got.AcceptedSecrets(), []string{"the next one"}) {
		t.Errorf("%q, %v", got.AcceptedSecrets(), err)
	}
	c.Name, c.SecretAccept = "n1", "another"
	if err := c.Validate(); err == nil || !strings.Contains(err.Error(), "give one of them") {
		t.Errorf("both: %v", err)
	}
}

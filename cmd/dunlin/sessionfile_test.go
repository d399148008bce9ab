package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestCommandsTakeTurnsWithASession(t *testing.T) {
	path := filepath.Join(t.TempDir(), "session")
	if err := os.WriteFile(path, []byte("a=1    b=2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	first, err := openSession(t.Context(), path)
	if err != nil {
		t.Fatal(err)
	}
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := openSession(impatient, path); !errors.Is(err, context.Canceled) {
		t.Errorf("two commands have the session at once: %v", err)
	}
	if err := first.keep(); err != nil {
		t.Fatal(err)
	}
	second, err := openSession(impatient, path)
	if err != nil {
		t.Fatal(err)
	}
	if got := second.String(); got != "a=1 b=2" {
		t.Errorf("%q", got)
	}
	if err := second.keep(); err != nil {
		t.Fatal(err)
	}
	if text, err := os.ReadFile(path); err != nil || string(text) != "a=1 b=2\n" {
		t.Errorf("%q, %v", text, err)
	}
}

func TestAnotherFileIsNotTakenForASession(t *testing.T) {
	path := filepath.Join(t.TempDir(), "notes.txt")
	if err := os.WriteFile(path, []byte("buy apples\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := openSession(t.Context(), path); err == nil {
		t.Error("the command would overwrite the file")
	}
}

package dev

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func TestForeignDirectoriesAreRefused(t *testing.T) {
	dir := t.TempDir()
	mine := filepath.Join(dir, "precious")
	if err := os.WriteFile(mine, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for where, want := range map[string]string{
		dir:                      "was not made by dunlin dev",
		filepath.Join(mine, "x"): "--dir:",
	} {
		if _, err := openDir(where, 0, nil, true); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", where, err)
		}
	}
	if entries, _ := os.ReadDir(dir); len(entries) != 1 {
		t.Errorf("the directory now holds %v", entries)
	}
}

func TestAClusterGrowsAndKeepsItsFounders(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []struct {
		nodes int
		fresh bool
		want  marker
	}{{0, false, marker{1, 3, 3, nil}}, {5, false, marker{1, 5, 3, nil}}, {0, false, marker{1, 5, 3, nil}}, {2, true, marker{1, 2, 2, nil}}} {
		d, err := openDir(dir, step.nodes, nil, step.fresh)
		if err != nil {
			t.Fatal(err)
		}
		if err := d.found(step.fresh); err != nil || !reflect.DeepEqual(d.mark, step.want) || d.unclean {
			t.Errorf("%+v: %+v, %v", step, d, err)
		}
		if _, err := openDir(dir, 0, nil, false); err == nil {
			t.Error("the directory was opened twice")
		}
		d.close()
	}
}

package monitoring

import (
	"os"
	"path/filepath"
	"testing"
)

func TestWriteKeepsWhatTheUserHasChanged(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "sub", "file")
	for i, step := range []struct {
		edit, text   string
		force        bool
		outcome      Outcome
		file, beside string
	}{
		{text: "one", outcome: Written, file: "one"},
		{text: "one", outcome: Unchanged, file: "one"},
		{text: "two", outcome: Written, file: "two"},
		{edit: "mine", text: "two", outcome: Kept, file: "mine", beside: "two"},
		{text: "three", outcome: Kept, file: "mine", beside: "three"},
		{edit: "three", text: "four", outcome: Written, file: "four"}, // the user has taken the new file
		{edit: "mine", text: "four", force: true, outcome: Written, file: "four"},
	} {
		if step.edit != "" {
			if err := os.WriteFile(path, []byte(step.edit), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		outcomes, err := Write(dir, []File{{"sub/file", []byte(step.text)}}, step.force)
		if err != nil {
			t.Fatal(err)
		}
		file, _ := os.ReadFile(path)
		beside, _ := os.ReadFile(path + NewSuffix)
		if outcomes[0] != step.outcome || string(file) != step.file || string(beside) != step.beside {
			t.Fatalf("step %d: %s, %q beside %q; want %+v", i, outcomes[0], file, beside, step)
		}
	}
}

func TestWriteKeepsAFileThatItDidNotMake(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "prometheus.yml"), []byte("mine"), 0o644); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if outcomes, err := Write(dir, []File{{"prometheus.yml", []byte("new")}}, false); err != nil || outcomes[0] != Kept {
			t.Fatal(outcomes, err)
		}
	}
}

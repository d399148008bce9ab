package main

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestAPlaceElsewhereDoesNotBecomeAFile(t *testing.T) {
	t.Chdir(t.TempDir())
	for place := range strings.FieldsSeq("s3:/b/x s3:b S3://b/x s3//b/x gs://b/x https://host/x file:///x vault:/x ops@vault:x") {
		for _, verb := range []string{"backup ", "backup verify ", "restore "} {
			command(t, "", verb+place, 1, "is neither a file nor s3://BUCKET/PATH")
		}
	}
	if entries, _ := os.ReadDir("."); len(entries) > 0 {
		t.Errorf("the directory has %v", entries)
	}
	for _, place := range []string{"./s3:b", "b-2026-12-20T04:00:00.dunlin", "prod@04:00", "s3.dunlin", "s3/b", "/a/s3:/b"} {
		if err := (placeFlags{Place: place}).checkLocal(); err != nil {
			t.Error(err)
		}
	}
}

func TestABackupDoesNotReplaceItsOwnOutput(t *testing.T) {
	out, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	for _, place := range []string{out.Name(), fmt.Sprint("/dev/fd/", out.Fd())} { // /dev/stdout is such a link
		var said bytes.Buffer
		code := run(t.Context(), []string{"backup", place}, &streams{out: out, err: &said})
		if code != 1 || !strings.Contains(said.String(), "or - to write") {
			t.Errorf("%s: exit code %d, %s", place, code, &said)
		}
	}
}

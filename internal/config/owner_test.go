package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"
)

func TestAnUnreadableFileNamesTheCure(t *testing.T) {
	err := AboutAccess(&fs.PathError{Op: "open", Path: "/etc/my keys/secret", Err: fs.ErrPermission})
	if want := fmt.Sprintf("chown %d '/etc/my keys/secret'", os.Geteuid()); !strings.HasSuffix(err.Error(), want) || !errors.Is(err, fs.ErrPermission) {
		t.Errorf("%v; want %s", err, want)
	}
	if missing := (&fs.PathError{Op: "open", Path: "secret", Err: fs.ErrNotExist}); AboutAccess(missing) != missing {
		t.Error(AboutAccess(missing))
	}
}

package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dunlindb/dunlin/internal/config"
)

func TestFilesOfAnotherOwnerNameTheCure(t *testing.T) {
	data, err := filepath.EvalSymlinks(t.TempDir())
	link := filepath.Join(t.TempDir(), "link")
	if err := errors.Join(err, os.Symlink(data, link)); err != nil {
		t.Fatal(err)
	}
	me, other := os.Geteuid(), os.Geteuid()+1
	denied := &fs.PathError{Op: "open", Path: data + "/LOCK", Err: syscall.EACCES}
	cure := fmt.Sprintf("chown -R %d %s", other, config.ShellWord(data))
	for _, c := range []struct {
		err   error
		uid   int
		cured bool
	}{
		{config.Problem("data", denied), other, true},
		{errors.New("the index: " + denied.Error()), other, true},
		{config.Problem("data", denied), me, false},
		{config.Problem("data", syscall.ENOSPC), other, false},
		{config.Problem("http", syscall.EACCES), other, false},
	} {
		if got := aboutOwner(c.err, link, c.uid); strings.HasSuffix(got.Error(), cure) != c.cured || !c.cured && got != c.err {
			t.Errorf("%v as uid %d: %v", c.err, c.uid, got)
		}
	}
}

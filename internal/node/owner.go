package node

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/dunlindb/dunlin/internal/config"
)

func ownerOf(info fs.FileInfo) int { return int(info.Sys().(*syscall.Stat_t).Uid) }

// warnOfRoot warns if root runs the node in another user's directory: that user could not open the new files.
func (n *Node) warnOfRoot() {
	if info, err := os.Stat(n.cfg.Data); err == nil && os.Geteuid() == 0 && ownerOf(info) != 0 {
		n.log.Warn(fmt.Sprintf("the node runs as root in a data directory that belongs to uid %d; before that user runs it again, run: %s",
			ownerOf(info), chownCommand(ownerOf(info), n.cfg.Data)), "op", "start")
	}
}

// aboutOwner replaces the error of a start that was denied access to the data directory, if a file there belongs to another
// user than uid. It returns other errors as they are.
func aboutOwner(err error, data string, uid int) error {
	denied := strings.Contains(err.Error(), syscall.EACCES.Error()) // the index keeps only the text of an error
	if e, ok := errors.AsType[*config.Error](err); !denied || ok && e.Flag != "data" {
		return err
	}
	// The slash makes the walk follow a data directory that is a symbolic link.
	_ = filepath.WalkDir(data+"/", func(path string, d fs.DirEntry, unreadable error) error {
		if unreadable != nil || d.Name() == "lost+found" {
			return nil
		}
		if info, statErr := d.Info(); statErr == nil && ownerOf(info) != uid {
			err = config.Problem("data", fmt.Errorf("%s belongs to uid %d, and this node runs as uid %d: %w; run the node as the owner, or run as root: %s",
				filepath.Clean(path), ownerOf(info), uid, fs.ErrPermission, chownCommand(uid, data)))
			return filepath.SkipAll
		}
		return nil
	})
	return err
}

func chownCommand(uid int, dir string) string {
	if real, err := filepath.EvalSymlinks(dir); err == nil {
		dir = real // chown -R does not follow a link
	}
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	return fmt.Sprintf("chown -R %d %s", uid, config.ShellWord(dir))
}

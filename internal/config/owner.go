package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strings"
)

// AboutAccess adds the cure to the error about a file that the node may not read. It returns other errors as they are.
func AboutAccess(err error) error {
	e, ok := errors.AsType[*fs.PathError](err)
	if !ok || !errors.Is(e, fs.ErrPermission) {
		return err
	}
	return fmt.Errorf("%w; this node runs as uid %d: let that user enter the file's directory, and run as root: chown %[2]d %s", err, os.Geteuid(), ShellWord(e.Path))
}

var plainWord = regexp.MustCompile(`^[A-Za-z0-9._/:@-]+$`)

// ShellWord returns s as one word of a shell, for a command in a message.
func ShellWord(s string) string {
	if plainWord.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

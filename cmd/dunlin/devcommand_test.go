package main

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"
)

func TestDevEndsWithItsCommand(t *testing.T) {
	dir, base := t.TempDir(), freeBase(t)
	start := func(command ...string) *process {
		env := []string{"DUNLIN_URL=http://127.0.0.1:1", "DUNLIN_TOKEN_FILE=real", "DUNLIN_S3_SSE=AES256"}
		return launch(t, env, append([]string{"dev", "--nodes", "1", "--dir", dir, "--port-base", base, "--fresh", "--"}, command...)...)
	}
	p := start("sh", "-c", `read -r line; echo "$line $DUNLIN_URL [$DUNLIN_TOKEN_FILE] $DUNLIN_S3_SSE"; exit 7`)
	fmt.Fprintln(p.in, "piped")
	p.exits(t, 7)
	p.says(t, "piped http://127.0.0.1:"+base[:len(base)-1]+"1 [] AES256")

	start("no-such-command").exits(t, 127)
	if !exists(filepath.Join(dir, "n1", "stopped")) {
		t.Error("the node has not stopped, or a mistyped command has deleted its data")
	}

	p = start("sh", "-c", "echo waiting for input; read -r line")
	p.says(t, "waiting for input")
	_ = p.Process.Signal(syscall.SIGTERM)
	p.exits(t, 1)
	p.says(t, "all nodes have stopped")
}

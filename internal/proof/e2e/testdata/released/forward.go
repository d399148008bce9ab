package main

// TestReleasedTests puts this file into cmd/dunlin of the latest release, in place of that release's main and run.
// The release's tests then reach the new program, and need none of its unexported names.

import (
	"context"
	"os"
	"os/exec"
	"syscall"
)

// newProgram is the test binary of the new cmd/dunlin, which acts as the program with a fake node. The linker sets the path.
var newProgram string

func main() {
	panic(syscall.Exec(newProgram, os.Args, os.Environ()))
}

func run(ctx context.Context, args []string, s *streams) int {
	cmd := exec.CommandContext(ctx, newProgram, args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = s.in, s.out, s.err
	if err := cmd.Run(); cmd.ProcessState == nil {
		panic(err)
	}
	return cmd.ProcessState.ExitCode()
}

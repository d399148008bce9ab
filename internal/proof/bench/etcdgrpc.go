package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"

	"github.com/dunlindb/dunlin/internal/proof/loadgen"
)

// etcdJob is the input of the program grpc/etcdload, which describes the fields.
type etcdJob struct {
	URLs     []string
	Prefix   string
	Spec     loadgen.Spec
	Preloads int
	PIDs     []int
}

func (s settings) etcdLoadProgram() (string, error) {
	return filepath.Abs(filepath.Join(s.data, "etcdload"))
}

// buildEtcdLoad builds the program that etcdJob.run starts.
func buildEtcdLoad(ctx context.Context, s settings) error {
	root, err := firstLine(ctx, "go", "list", "-m", "-f", "{{.Dir}}")
	if err != nil {
		return err
	}
	program, err := s.etcdLoadProgram()
	if err != nil {
		return err
	}
	_, err = firstLine(ctx, "go", "build", "-C", filepath.Join(root, "internal", "proof", "bench", "grpc"), "-o", program, "./etcdload")
	return err
}

// run does the job. A job with Preloads has no result.
func (j etcdJob) run(ctx context.Context, s settings) (result *loadgen.Result, err error) {
	program, err := s.etcdLoadProgram()
	if err != nil {
		return nil, err
	}
	in, err := json.Marshal(j)
	if err != nil {
		return nil, err
	}
	var said bytes.Buffer
	cmd := exec.CommandContext(ctx, program)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(in), &said
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("etcdload: %w: %s", err, &said)
	}
	err = json.Unmarshal(out, &result)
	return result, err
}

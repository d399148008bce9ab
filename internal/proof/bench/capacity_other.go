//go:build !linux

package main

import (
	"errors"
	"time"
)

var errNotLinux = errors.New("--capacity and --overload need Linux")

func cpuOfProcess(int) (time.Duration, error) { return 0, errNotLinux }
func readFromDisk(int) (int64, error)         { return 0, errNotLinux }
func unmapTables(int) error                   { return errNotLinux }
func evict(string) error                      { return errNotLinux }

type memoryGroup struct{}

func newMemoryGroup(int64) (*memoryGroup, error) { return nil, errNotLinux }
func (*memoryGroup) procs() string               { return "" }
func (*memoryGroup) peak() (int64, error)        { return 0, errNotLinux }
func (*memoryGroup) remove() error               { return errNotLinux }

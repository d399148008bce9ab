//go:build !linux

package main

import "syscall"

// dieWithParent does nothing here: the child of a killed process runs on.
func dieWithParent(*syscall.SysProcAttr) {}

//go:build !linux

package main

import "syscall"

// dieWithParent does nothing here: only guardGroup ends the child of a killed process.
func dieWithParent(*syscall.SysProcAttr) {}

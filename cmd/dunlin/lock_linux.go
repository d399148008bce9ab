package main

import "syscall"

// dieWithParent makes the kernel kill a child when this process ends, since nobody renews the child's lock then.
func dieWithParent(attr *syscall.SysProcAttr) { attr.Pdeathsig = syscall.SIGKILL }

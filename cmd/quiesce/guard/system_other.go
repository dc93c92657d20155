//go:build !linux

package guard

import "syscall"

func inheritOrphans() error { return nil }

func commandAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }

func dieWithParent() error { return nil }

func children() []int { return nil }

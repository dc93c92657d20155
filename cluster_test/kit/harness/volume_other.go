//go:build !linux

package harness

import "errors"

// Isolate does nothing on this system.
func Isolate() {}

// ErrNoMounts means that this program may not mount anything.
var ErrNoMounts = errors.New("volumes for tests need Linux")

// Volume is a small file system for one data folder.
type Volume struct{}

// Mount returns ErrNoMounts.
func Mount(T, string, int) (*Volume, error) { return nil, ErrNoMounts }

// Resize does nothing on this system.
func (*Volume) Resize(int) {}

// Fill uses all free space until the returned function is called.
func (*Volume) Fill() func() { return func() {} }

// Protect makes the volume read-only, until the returned function is called.
func (*Volume) Protect() func() { return func() {} }

// LimitFiles lowers the number of files that a running node may have open.
func (n *Node) LimitFiles(uint64) { n.t.Helper(); n.t.Fatal(ErrNoMounts) }

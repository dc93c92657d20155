package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"unsafe"
)

const envIsolated = "QUIESCE_ISOLATED"

// Isolate gives this program its own mounts, which disappear when it and its children have ended. It restarts the
// program, so call it first. Without the right to do that it does nothing, and Mount returns an error.
func Isolate() {
	// Restarted as /proc/self/exe, the program would belong to the old mounts, and in a chroot not find its own path.
	self, err := os.Executable()
	if err != nil || os.Getenv(envIsolated) != "" {
		return
	}
	runtime.LockOSThread() // Unshare changes only this thread
	if syscall.Unshare(syscall.CLONE_NEWNS) != nil {
		runtime.UnlockOSThread()
		return
	}
	if syscall.Mount("none", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, "") != nil {
		return
	}
	_ = syscall.Exec(self, os.Args, append(os.Environ(), envIsolated+"=1"))
}

// Volume is a small file system for one data folder.
type Volume struct {
	t   T
	dir string
}

// ErrNoMounts means that this program may not mount anything.
var ErrNoMounts = errors.New("mounting a volume needs root, and a program that begins with harness.Isolate")

// Mount mounts an empty file system at dir, which it creates.
func Mount(t T, dir string, bytes int) (*Volume, error) {
	t.Helper()
	if os.Getenv(envIsolated) == "" {
		return nil, ErrNoMounts
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	v := &Volume{t: t, dir: dir}
	v.mount(0, bytes)
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	return v, nil
}

func (v *Volume) mount(flags uintptr, bytes int) {
	v.t.Helper()
	if err := syscall.Mount("tmpfs", v.dir, "tmpfs", flags, fmt.Sprintf("size=%d,mode=700", bytes)); err != nil {
		v.t.Fatalf("mount a volume of %d bytes at %s: %v", bytes, v.dir, err)
	}
}

// Resize sets the size of the volume in bytes.
func (v *Volume) Resize(bytes int) { v.t.Helper(); v.mount(syscall.MS_REMOUNT, bytes) }

// Fill uses all free space until the returned function is called.
func (v *Volume) Fill() (free func()) {
	v.t.Helper()
	ballast := filepath.Join(v.dir, "ballast")
	file, err := os.Create(ballast)
	if err != nil {
		v.t.Fatal(err)
	}
	defer func() { _ = file.Close() }()
	for part := make([]byte, 1<<20); err == nil; {
		_, err = file.Write(part)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		v.t.Fatal(err)
	}
	return func() { _ = os.Remove(ballast) }
}

// Protect makes the volume read-only until the returned function is called. The node must not run.
func (v *Volume) Protect() (undo func()) {
	v.t.Helper()
	set := func(flags uintptr) {
		if err := syscall.Mount("", v.dir, "", syscall.MS_REMOUNT|syscall.MS_BIND|flags, ""); err != nil {
			v.t.Fatalf("remount %s: %v", v.dir, err)
		}
	}
	set(syscall.MS_RDONLY)
	return func() { set(0) }
}

// LimitFiles lowers the number of files that a running node may have open. If it has that many already, it cannot open
// another one.
func (n *Node) LimitFiles(files uint64) {
	n.t.Helper()
	limit := syscall.Rlimit{Cur: files, Max: files}
	_, _, errno := syscall.RawSyscall6(syscall.SYS_PRLIMIT64, uintptr(n.PID()), syscall.RLIMIT_NOFILE,
		uintptr(unsafe.Pointer(&limit)), 0, 0, 0)
	if errno != 0 {
		n.t.Fatalf("limit the files of process %d: %v", n.PID(), errno)
	}
}

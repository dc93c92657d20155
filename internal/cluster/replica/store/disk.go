package store

import "golang.org/x/sys/unix"

// Disk returns the size of the file system of a folder, and the bytes that this process may still write there. Both are 0
// if they are unknown.
func Disk(dir string) (size, free uint64) {
	var fs unix.Statfs_t
	if dir == "" || unix.Statfs(dir, &fs) != nil {
		return 0, 0
	}
	return fs.Blocks * uint64(fs.Bsize), fs.Bavail * uint64(fs.Bsize)
}

//go:build !linux

package store

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

func fileIDOf(file *os.File) (fileID, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &st); err != nil {
		return fileID{}, fmt.Errorf("store: stat %s: %w", file.Name(), err)
	}
	return fileID{Inode: uint64(st.Ino)}, nil
}

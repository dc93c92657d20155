package store

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
)

// Writing to an open file succeeds even after the file was deleted. A node would go on confirming entries and votes that its next
// start cannot find. So it looks for its files after each write, and now and then while it is idle.

// openedFile is a file of the stores as it was when they were opened.
type openedFile struct {
	path string
	info fs.FileInfo
}

// rememberFiles notes the files that last as long as the stores.
func (s *Stores) rememberFiles(kind Kind) error {
	for _, path := range []string{s.path(stableDB), s.logPath(kind)} {
		info, err := os.Stat(path)
		if err != nil {
			return judge(ErrMissing, path, err)
		}
		s.files = append(s.files, openedFile{path, info})
	}
	return nil
}

// findFiles returns ErrGone if one of the remembered files was deleted, moved or replaced.
func (s *Stores) findFiles() error {
	for _, file := range s.files {
		info, err := os.Stat(file.path)
		replaced := err == nil && !os.SameFile(info, file.info)
		if isGone(err) || replaced {
			return fmt.Errorf("%w: %s", ErrGone, file.path)
		}
	}
	return nil
}

// CheckPresent calls OnFatal if the data folder, or a part that the next start needs, is gone.
func (s *Stores) CheckPresent() {
	if s.dir == "" {
		return
	}
	_ = s.guard.write("folder check", func() error { // the guard reports the error
		identity := filepath.Join(s.dir, identityFile)
		if _, err := os.Stat(identity); isGone(err) {
			return fmt.Errorf("%w: %s", ErrGone, identity)
		}
		entries, err := os.ReadDir(s.path(walDir))
		if err == nil && s.Identity().LogStore == WAL && !slices.ContainsFunc(entries, isSegment) {
			return fmt.Errorf("%w: the log in %s", ErrGone, s.path(walDir))
		}
		return nil
	})
}

func isSegment(entry fs.DirEntry) bool { return filepath.Ext(entry.Name()) == ".wal" }

// isGone is false for any other failure to look, such as a lack of file descriptors, which says nothing about the file.
func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) }

package store

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"syscall"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

// judge returns the meaning of an error that occurred when the files at path were opened. It is damage only if their
// content is invalid, because the remedy for damage is to discard the folder. Some libraries hide that the system
// refused to read or write, so judge tests all files at path before it reports damage.
func judge(damage error, path string, err error) error {
	switch {
	case errors.Is(err, bolterrors.ErrTimeout):
		return &InUseError{Path: path}
	case errors.Is(err, ErrNewer):
		return naming(path, err)
	}
	for _, cause := range []error{err, tryOut(path)} {
		if isRefusal(cause) {
			return fmt.Errorf("%w: %w", ErrUnusable, naming(path, cause))
		}
	}
	return fmt.Errorf("%w: %w", damage, naming(path, err))
}

// naming adds the path to an error that does not have it.
func naming(path string, err error) error {
	if strings.Contains(err.Error(), path) {
		return err
	}
	return fmt.Errorf("%s: %w", path, err)
}

// isRefusal reports whether the system refused an operation. A missing name, or a folder in place of a file, is an
// invalid content instead.
func isRefusal(err error) bool {
	var errno syscall.Errno
	if !errors.As(err, &errno) {
		return false
	}
	return errno != syscall.ENOENT && errno != syscall.ENOTDIR && errno != syscall.EISDIR
}

// tryOut reads every file at path and writes to every folder. It returns the first error.
func tryOut(path string) error {
	return filepath.WalkDir(path, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			return tryToWrite(path)
		}
		file, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		_, err = io.Copy(io.Discard, file)
		return errors.Join(err, file.Close())
	})
}

// triedBytes is more than a file system stores in a folder's own entry, so that the test fails on a full disk.
const triedBytes = 8 << 10

func tryToWrite(dir string) error {
	file, err := os.CreateTemp(dir, "try-*"+tmpSuffix)
	if err != nil {
		return err
	}
	_, err = file.Write(make([]byte, triedBytes))
	return errors.Join(err, file.Sync(), file.Close(), os.Remove(file.Name()))
}

// withoutPanic returns panics of open as errors. bbolt panics on damaged pages. It maps its file into memory, where
// reading a part that the disk cannot read, or that was cut off, is a memory fault.
func withoutPanic(open func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if fault := recover(); fault != nil {
			err = fmt.Errorf("%v", fault)
		}
	}()
	return open()
}

// checkBolt reads a database once. If bbolt itself did that, a panic in its goroutine could not be recovered.
func checkBolt(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case info.Size() == 0:
		return errors.New("the file is empty")
	}
	return withoutPanic(func() error {
		db, err := bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true, Timeout: boltOpenTimeout})
		if err != nil {
			return err
		}
		defer func() { _ = db.Close() }()
		return db.View(func(tx *bbolt.Tx) error {
			return tx.ForEach(func(_ []byte, bucket *bbolt.Bucket) error {
				return bucket.ForEach(func(_, _ []byte) error { return nil })
			})
		})
	})
}

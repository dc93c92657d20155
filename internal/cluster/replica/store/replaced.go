package store

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const (
	replacedDir    = "replaced"
	replacedMax    = 3 // each may be as large as the state
	replacedSuffix = ".backup"
)

// SaveReplaced saves the state that a restore is about to replace, using write, and returns the path. Only the newest
// few are kept. Stores in memory save nothing and return "".
func (s *Stores) SaveReplaced(write func(io.Writer) error) (path string, err error) {
	if s.dir == "" {
		return "", nil
	}
	dir := filepath.Join(s.dir, replacedDir)
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return "", err
	}
	path = filepath.Join(dir, time.Now().UTC().Format("2006-01-02T15.04.05.000000000Z")+replacedSuffix)
	if err := replaceSynced(path, func(f *os.File) ([]byte, error) { return nil, write(f) }); err != nil {
		return "", errors.Join(err, os.Remove(path+tmpSuffix)) // an incomplete file would occupy the space that is missing
	}
	return path, errors.Join(syncDir(s.dir), keepNewest(dir))
}

// keepNewest deletes all but the newest few files, and incomplete ones from a crash. The names sort by time.
func keepNewest(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var saved []string
	for _, e := range entries {
		switch name := e.Name(); {
		case strings.HasSuffix(name, replacedSuffix):
			saved = append(saved, name)
		case strings.HasSuffix(name, replacedSuffix+tmpSuffix):
			err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
		}
	}
	slices.Sort(saved)
	for _, name := range saved[:max(0, len(saved)-replacedMax)] {
		err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
	}
	if err != nil {
		return fmt.Errorf("remove old states: %w", err)
	}
	return nil
}

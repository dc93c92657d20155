package services

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
)

// CopyMySQL copies the database's files, as a snapshot of its disk does. Unless running is true, it stops the database for
// that. restore kills the database, and starts it with the copy. It leaves files alone that have not changed since, because
// MariaDB takes the time of a table's creation from a file.
func (i *Instance) CopyMySQL(running bool) (restore func()) {
	i.t.Helper()
	data, saved := filepath.Join(i.Dir, "mysql", "data"), i.t.TempDir()
	pause, resume := i.StopMySQL, i.StartMySQL
	if running {
		pause, resume = i.FreezeMySQL, i.ThawMySQL
	}
	pause()
	i.mirror(data, saved)
	resume()
	return func() {
		i.t.Helper()
		i.KillMySQL()
		i.mirror(saved, data)
		i.StartMySQL()
	}
}

// mirror gives a folder the regular files of another one, and no others.
func (i *Instance) mirror(from, to string) {
	i.t.Helper()
	i.eachFile(to, func(name string) error {
		if _, err := os.Stat(filepath.Join(from, name)); os.IsNotExist(err) {
			return os.Remove(filepath.Join(to, name))
		}
		return nil
	})
	i.eachFile(from, func(name string) error {
		content, err := os.ReadFile(filepath.Join(from, name))
		if err != nil {
			return err
		}
		target := filepath.Join(to, name)
		if present, err := os.ReadFile(target); err == nil && bytes.Equal(present, content) {
			return nil
		}
		if err := os.MkdirAll(filepath.Dir(target), 0o700); err != nil {
			return err
		}
		return os.WriteFile(target, content, 0o600)
	})
}

func (i *Instance) eachFile(folder string, visit func(name string) error) {
	i.t.Helper()
	err := fs.WalkDir(os.DirFS(folder), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		return visit(name)
	})
	if err != nil {
		i.t.Fatal(err)
	}
}

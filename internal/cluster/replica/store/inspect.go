package store

import (
	"os"
	"path/filepath"
)

// Inspect returns the error for which [Open] would refuse a data folder as another node's, another version's or an
// incomplete one. It takes no lock and writes nothing, so a node may be running in the folder. used is false if no
// node has started there yet.
func Inspect(dir, nodeID string, kind Kind) (id Identity, used bool, err error) {
	if id, used, err = readIdentity(dir); err != nil || !used {
		return id, false, err
	}
	if err := id.check(dir, nodeID, kind); err != nil {
		return id, true, err
	}
	s := &Stores{dir: filepath.Clean(dir)}
	for _, path := range []string{s.path(stableDB), s.logPath(kind)} {
		if _, err := os.Stat(path); err != nil {
			return id, true, judge(ErrMissing, path, err)
		}
	}
	return id, true, nil
}

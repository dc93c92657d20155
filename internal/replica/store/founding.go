package store

import (
	"os"
	"path/filepath"
)

// foundingFile marks a data folder that was made for the first start of a new cluster. A folder that is empty because its
// volume is missing lacks it. It is removed when the folder belongs to a cluster.
const foundingFile = "may-found-a-cluster"

// AllowFounding creates a data folder whose node may found a cluster once, although its configuration says that the cluster
// exists. It leaves a folder alone that a node has used.
func AllowFounding(dir string) error {
	if _, used, err := readIdentity(dir); used || err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, foundingFile), []byte("The node removes this file at its first start.\n"), 0o600)
}

// MayFound reports whether [AllowFounding] has made the folder, and it has not been part of a cluster yet.
func MayFound(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, foundingFile))
	return dir != "" && err == nil
}

package store

import (
	"os"
	"path/filepath"
)

// foundingFile marks a data folder that the init of an earlier release has made for the first start of a new cluster. A folder
// that is empty because its volume is missing lacks it. It is removed when the folder belongs to a cluster.
const foundingFile = "may-found-a-cluster"

// MayFound reports whether the folder has that file, and so has not been part of a cluster yet.
func MayFound(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, foundingFile))
	return dir != "" && err == nil
}

package store

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

const (
	identityFile     = "node.json"
	incarnationBytes = 16

	// identityFormat rises when another version could not continue with the folder, because of its files or of the log
	// in it (fsm's logVersion). So that version refuses the folder before it has written anything.
	identityFormat = 4
)

// Identity identifies a node's data folder. It is written when the folder is created.
type Identity struct {
	Format      int    `json:"format"`
	NodeID      string `json:"node_id"`
	Incarnation string `json:"incarnation"` // random for each new folder
	ClusterID   string `json:"cluster_id"`  // "" until the node has formed or joined a cluster
	LogStore    Kind   `json:"log_store"`

	File fileID `json:"file,omitzero"` // of this file itself: a copy of the folder has another one
}

// fileID distinguishes a file from its copies: a copy has another inode or time of birth, which no program can set.
type fileID struct {
	Inode uint64 `json:"inode"`
	Born  int64  `json:"born,omitempty"` // nanoseconds since 1970; 0 if the file system does not report it
}

func newIdentity(nodeID string, kind Kind) (Identity, error) {
	if nodeID == "" {
		return Identity{}, errors.New("store: a new data folder needs a node id")
	}
	var random [incarnationBytes]byte
	_, _ = rand.Read(random[:]) // never fails: crypto/rand ends the process instead
	return Identity{Format: identityFormat, NodeID: nodeID, Incarnation: hex.EncodeToString(random[:]), LogStore: kind}, nil
}

// readIdentity returns false if there is no identity file.
func readIdentity(dir string) (Identity, bool, error) {
	path := filepath.Join(dir, identityFile)
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return Identity{}, false, nil
	}
	if err != nil {
		return Identity{}, false, fmt.Errorf("store: %w", err)
	}
	var id Identity
	if err := json.Unmarshal(raw, &id); err != nil {
		return Identity{}, false, fmt.Errorf("%w: %s is not valid JSON: %w", ErrDamaged, path, err)
	}
	switch {
	case id.Format > identityFormat:
		return Identity{}, false, fmt.Errorf("%s: %w: format %d, this version knows %d", path, ErrNewer, id.Format, identityFormat)
	case id.Format > 0 && id.Format < identityFormat:
		return Identity{}, false, fmt.Errorf("%s: %w: format %d, this version has %d", path, ErrOlder, id.Format, identityFormat)
	}
	if id.Format == 0 || id.NodeID == "" || id.Incarnation == "" || !id.LogStore.known() {
		return Identity{}, false, fmt.Errorf("%w: %s lacks format, node_id, incarnation or log_store", ErrDamaged, path)
	}
	return id, true, nil
}

// check compares the folder with the node's configuration.
func (id Identity) check(dir, nodeID string, kind Kind) error {
	if nodeID != "" && nodeID != id.NodeID {
		return fmt.Errorf("%w: %s is node %q's, this is node %q", ErrNodeID, dir, id.NodeID, nodeID)
	}
	if kind != id.LogStore {
		return fmt.Errorf("%w: %s was made with %q, asked for %q", ErrLogStore, dir, id.LogStore, kind)
	}
	return nil
}

// write replaces the identity file, which contains its own id: see Identity.File.
func (id *Identity) write(dir string) error {
	path := filepath.Join(dir, identityFile)
	return replaceSynced(path, func(file *os.File) ([]byte, error) {
		self, err := fileIDOf(file)
		if err != nil {
			return nil, err
		}
		id.File = self
		raw, err := json.MarshalIndent(id, "", "  ")
		return append(raw, '\n'), err
	})
}

// copied reports whether the identity file is a copy of the one that the node has written.
func (id Identity) copied(dir string) (bool, error) {
	if id.File == (fileID{}) { // written by a build that did not store it
		return false, nil
	}
	file, err := os.Open(filepath.Join(dir, identityFile))
	if err != nil {
		return false, fmt.Errorf("store: %w", err)
	}
	defer func() { _ = file.Close() }()
	self, err := fileIDOf(file)
	return err == nil && self != id.File, err
}

// writeAtomically replaces a file. After a power failure it has the old or the new content, never a part.
func writeAtomically(path string, content []byte) error {
	return replaceSynced(path, func(*os.File) ([]byte, error) { return content, nil })
}

// replaceSynced is writeAtomically for content that depends on the new file.
func replaceSynced(path string, content func(*os.File) ([]byte, error)) error {
	tmp := path + ".tmp"
	if err := writeSynced(tmp, content); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	if err := os.Rename(tmp, path); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	return syncDir(filepath.Dir(path))
}

func writeSynced(path string, content func(*os.File) ([]byte, error)) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	raw, err := content(file)
	if err == nil {
		_, err = file.Write(raw)
	}
	return errors.Join(err, file.Sync(), file.Close())
}

// syncDir makes created, renamed and removed names in dir durable.
func syncDir(dir string) error {
	file, err := os.Open(dir)
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("store: sync %s: %w", dir, err)
	}
	return nil
}

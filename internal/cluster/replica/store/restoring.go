package store

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

const restoringFile = "restoring.json"

// Restoring describes a running restore of a backup on this node as leader.
type Restoring struct {
	Voters int    `json:"voters"`
	Index  uint64 `json:"index"` // of the restored snapshot
}

// MarkRestoring is called before raft uses a backup as its newest snapshot. That snapshot has an index that no other
// node knows yet. If this node dies now, the others may elect a leader and use the index for another entry. Raft does
// not notice that, and this node would have a different state. So the mark remains until a majority has the snapshot,
// and a folder with the mark is not opened.
func (s *Stores) MarkRestoring(m Restoring) error {
	if s.dir == "" {
		return nil
	}
	raw, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	return writeAtomically(filepath.Join(s.dir, restoringFile), raw)
}

// ClearRestoring is called when a majority has the snapshot, or none was made.
func (s *Stores) ClearRestoring() error {
	if s.dir == "" {
		return nil
	}
	if err := os.Remove(filepath.Join(s.dir, restoringFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("store: %w", err)
	}
	return syncDir(s.dir)
}

// CheckRestoring refuses a folder whose restored state may exist only on this node. If this node is the only voter, the
// restore took place if its snapshot is complete. Errors wrap ErrRejoin.
func (s *Stores) CheckRestoring() error {
	if s.dir == "" {
		return nil
	}
	raw, err := os.ReadFile(filepath.Join(s.dir, restoringFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("store: %w", err)
	}
	var m Restoring
	if err := json.Unmarshal(raw, &m); err != nil {
		return fmt.Errorf("%w: %s: %w", ErrDamaged, restoringFile, err)
	}
	if m.Voters == 1 {
		return s.ClearRestoring()
	}
	return fmt.Errorf("%w: it ended in the middle of a restore (index %d), of which the others may know nothing; if the other nodes are well: "+
		"move this data folder away, start this node with an empty one, and let it take the old one's place: quiesce node admit %s",
		ErrRejoin, m.Index, s.identity.NodeID)
}

package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// walMeta repairs two states of a log that raft-wal cannot open properly:
//
//   - A segment is sealed in its file and open in the meta data, and refuses every append. A crash leaves that after the
//     append that fills a segment, or while the end of the log is deleted.
//   - A sealed segment has no index, so each read in it fails. raft-wal v0.4.0 leaves that when it deletes the end of the
//     log, and a data folder may have been written with that version.
//
// Load runs before raft-wal opens a segment. Both repairs can be repeated after a crash in their middle.
type walMeta struct {
	metadb.BoltMetaDB
	filer    types.SegmentFiler
	rotation *rotationFiler
}

// CommitState implements types.MetaStore.
func (m *walMeta) CommitState(state types.PersistentState) error {
	if err := m.BoltMetaDB.CommitState(state); err != nil {
		return m.rotation.fail(err)
	}
	for _, info := range state.Segments {
		m.trim(info)
	}
	return nil
}

// trim frees the preallocated rest of a segment that was sealed early, as happens whenever the end of the log is deleted. Once the
// meta data has the seal, nothing after the index is read or written. So a crash or a failure here only leaves the space in use.
func (m *walMeta) trim(info types.SegmentInfo) {
	if info.SealTime.IsZero() || info.IndexStart == 0 {
		return
	}

	path := filepath.Join(m.rotation.dir, segment.FileName(info))

	// The index also lists the deleted entries, whose number is unknown. It has 4 bytes for each, and each takes at least 8 before it.
	// So this keeps all that was written, with the commit frame that follows the index.
	const commitBytesMax = 32
	end := int64(info.IndexStart + info.IndexStart/2 + commitBytesMax)
	if file, err := os.Stat(path); err == nil && file.Size() == int64(info.SizeLimit) && end < file.Size() {
		_ = os.Truncate(path, end)
	}
}

// Load implements types.MetaStore.
func (m *walMeta) Load(dir string) (types.PersistentState, error) {
	state, err := m.BoltMetaDB.Load(dir)
	if err != nil {
		return state, err
	}
	if err := m.completeRotation(&state); err != nil {
		return state, err
	}
	repaired := false
	for i := range state.Segments {
		info := &state.Segments[i]
		if info.SealTime.IsZero() || info.IndexStart != 0 {
			continue
		}
		if info.IndexStart, err = m.appendIndex(dir, *info); err != nil {
			return state, fmt.Errorf("index of segment %s: %w", segment.FileName(*info), err)
		}
		repaired = true
	}
	if repaired {
		err = m.CommitState(state)
	}
	return state, err
}

// appendIndex writes the offsets of the segment's entries at the end of its file, and returns their position. If the
// process dies before the position is stored, that only wastes some bytes in the file.
func (m *walMeta) appendIndex(dir string, info types.SegmentInfo) (uint64, error) {
	index, err := m.buildIndex(info)
	if err != nil {
		return 0, err
	}
	file, err := os.OpenFile(filepath.Join(dir, segment.FileName(info)), os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}
	start, err := file.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = file.Write(index)
	}
	return uint64(start), errors.Join(err, file.Sync(), file.Close())
}

// buildIndex finds each entry's offset with the same recovery that raft-wal uses for an unsealed segment. The index has
// one slot for each entry from BaseIndex on, including those before MinIndex.
func (m *walMeta) buildIndex(info types.SegmentInfo) ([]byte, error) {
	whole := info
	whole.MinIndex = info.BaseIndex
	recovered, err := m.filer.RecoverTail(whole)
	if err != nil {
		return nil, err
	}
	defer func() { _ = recovered.Close() }()
	frames, ok := recovered.(interface {
		OffsetForFrame(index uint64) (uint32, error)
	})
	if !ok {
		return nil, fmt.Errorf("%T returns no offsets", recovered)
	}
	var index []byte
	for i := info.BaseIndex; i <= info.MaxIndex; i++ {
		offset, err := frames.OffsetForFrame(i)
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", i, err)
		}
		index = binary.LittleEndian.AppendUint32(index, offset)
	}
	return index, nil
}

// completeRotation seals a full tail in the meta data and adds the next segment. raft-wal creates its file if it does
// not exist. The sealed segment is left without an index, because the crash may have torn the one in its file.
func (m *walMeta) completeRotation(state *types.PersistentState) error {
	if len(state.Segments) == 0 {
		return nil
	}
	tail := &state.Segments[len(state.Segments)-1]
	if !tail.SealTime.IsZero() {
		return nil
	}
	recovered, err := m.filer.RecoverTail(*tail)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // its file was not created before a crash, which raft-wal does itself
	}
	if err != nil {
		return err
	}
	defer func() { _ = recovered.Close() }()
	sealed, _, err := recovered.Sealed()
	if err != nil || !sealed {
		return err
	}
	now := time.Now()
	tail.SealTime = now
	tail.MaxIndex = recovered.LastIndex()
	next := *tail
	next.ID, next.BaseIndex, next.MinIndex = state.NextSegmentID, tail.MaxIndex+1, tail.MaxIndex+1
	next.MaxIndex, next.IndexStart, next.CreateTime, next.SealTime = 0, 0, now, time.Time{}
	state.Segments = append(state.Segments, next)
	state.NextSegmentID++
	return nil
}

package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"
)

// The keys under which raft stores its term and its vote, and the key of the one record that has both values of a vote.
const (
	keyTerm      = "CurrentTerm"
	keyVoteTerm  = "LastVoteTerm"
	keyVoteCand  = "LastVoteCand"
	keyVote      = "LastVote"
	voteTermSize = 8
)

// errNotFound must have this text, because raft compares it.
var errNotFound = errors.New("not found")

// votes stores raft's vote in one write. Raft first writes the term and then the candidate. After a crash in between,
// the store would have the new term with the old candidate, and raft grants a repeated vote to that candidate without
// comparing logs. So votes keeps the term in memory until the candidate follows, and stores both in one record: term (8
// bytes) and candidate. A crash before that leaves the old vote intact.
//
// It also refuses a lower term than the stored one. Raft handles heartbeats beside its main loop (hashicorp/raft#695). If
// one arrives at the moment at which the node stands for election, raft could return to the term before. Two nodes could
// then lead in one term, so the node must end instead.
type votes struct {
	raft.StableStore

	mu     sync.Mutex
	staged *uint64
}

func (v *votes) SetUint64(key []byte, val uint64) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	switch string(key) {
	case keyVoteTerm:
		v.staged = &val
		return nil
	case keyTerm:
		if have, err := v.StableStore.GetUint64(key); err == nil && val < have {
			return fmt.Errorf("raft would return from term %d to %d; start the node again", have, val)
		}
	}
	return v.StableStore.SetUint64(key, val)
}

func (v *votes) Set(key, val []byte) error {
	if string(key) != keyVoteCand {
		return v.StableStore.Set(key, val)
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.staged == nil {
		return errors.New("a vote's candidate was set without its term")
	}
	record := binary.BigEndian.AppendUint64(make([]byte, 0, voteTermSize+len(val)), *v.staged)
	v.staged = nil
	return v.StableStore.Set([]byte(keyVote), append(record, val...))
}

func (v *votes) GetUint64(key []byte) (uint64, error) {
	if string(key) != keyVoteTerm {
		return v.StableStore.GetUint64(key)
	}
	term, _, err := v.load()
	return term, err
}

func (v *votes) Get(key []byte) ([]byte, error) {
	if string(key) != keyVoteCand {
		return v.StableStore.Get(key)
	}
	_, candidate, err := v.load()
	return candidate, err
}

// load reads the vote on disk. A term without its candidate is not included.
func (v *votes) load() (uint64, []byte, error) {
	record, err := v.StableStore.Get([]byte(keyVote))
	if err != nil {
		return 0, nil, err
	}
	if len(record) < voteTermSize {
		return 0, nil, fmt.Errorf("%w: vote record of %d bytes", ErrDamaged, len(record))
	}
	return binary.BigEndian.Uint64(record), record[voteTermSize:], nil
}

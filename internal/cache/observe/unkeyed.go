package observe

import (
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// UnkeyedChange is a change whose row could not have a key. Its zero value means that there was none.
type UnkeyedChange struct {
	mapping.UnkeyedRow
	At    time.Time
	Token uint64 // revisions and reconciliations with a higher number are newer
}

// UnkeyedChanges remembers the last such change of each cache. Its methods may be called from any goroutine.
type UnkeyedChanges struct {
	Log  leader.Log
	last sync.Map // cache -> UnkeyedChange
}

// Note records a changed row that cannot have a key. It must not be called within Log.View.
func (u *UnkeyedChanges) Note(cache string, row mapping.UnkeyedRow) {
	u.Log.View(func(s *fsm.State) {
		u.last.Store(cache, UnkeyedChange{UnkeyedRow: row, At: time.Now(), Token: s.Token()})
	})
}

// Last returns the last change that was noted for a cache.
func (u *UnkeyedChanges) Last(cache string) UnkeyedChange {
	stored, _ := u.last.Load(cache)
	change, _ := stored.(UnkeyedChange)
	return change
}

// Forget drops the change of a cache that was removed.
func (u *UnkeyedChanges) Forget(cache string) { u.last.Delete(cache) }

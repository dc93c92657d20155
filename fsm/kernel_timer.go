package fsm

import (
	"sort"

	"github.com/tidwall/btree"
)

// timer is the deadline of a row. Timers are derived from rows. If a row's deadline changes, it gets another timer, and
// the old one has no effect when it fires.
type timer struct {
	due  uint64
	what timerKind
	key  string
	id   uint64
}

type timerKind uint8

const (
	timerTicket timerKind = iota + 1 // end of a wait, or of the time to claim a grant
	timerKept                        // an ended ticket may be deleted
	timerStored                      // a stored result expires
	timerLeaving
	timerAcked     // an idempotency client may be inactive
	timerInstance  // an ended instance may be deleted
	timerDelay     // end of a lock's delay
	timerRevoke    // deadline of a revocation
	timerAvailable // an instance becomes available
	timerOverBudget
	timerAwaited // a replacement is awaited no longer
	timerForce
	timerObserve // end of a rollout's observation, or of its wait for a replacement
	timerRollout // deadline of a rollout
	timerCleanup // a cleanup may begin
)

// timers fire in the order of (due, kind, key), which is the same on every replica.
type timers struct{ tree sortedSet[timer] }

// sortedSet is a btree.BTreeG as an interface: see table.
type sortedSet[T any] interface {
	Len() int
	Get(T) (T, bool)
	GetAt(int) (T, bool)
	Min() (T, bool)
	Items() []T
	Set(T) (T, bool)
	SetHint(T, *btree.PathHint) (T, bool)
	Delete(T) (T, bool)
	DeleteHint(T, *btree.PathHint) (T, bool)
	Ascend(from T, visit func(T) bool)
	Descend(from T, visit func(T) bool)
}

func newTimers() timers {
	return timers{btree.NewBTreeGOptions(timerLess, btree.Options{NoLocks: true})}
}

func timerLess(a, b timer) bool {
	if a.due != b.due {
		return a.due < b.due
	}
	if a.what != b.what {
		return a.what < b.what
	}
	if a.id != b.id {
		return a.id < b.id
	}
	return a.key < b.key
}

// NextDeadline returns the cluster time of the earliest deadline that no client waits for. The leader may act on it a
// little late.
func (k *kernel) NextDeadline() (uint64, bool) {
	t, ok := k.timers.tree.Min()
	return t.due, ok
}

// NextWaitDeadline returns the cluster time of the earliest deadline that a client waits for.
func (k *kernel) NextWaitDeadline() (uint64, bool) {
	t, ok := k.urgent.tree.Min()
	return t.due, ok
}

func (t timer) of(k *kernel) timers {
	switch t.what {
	case timerTicket, timerDelay, timerRevoke, timerAvailable, timerOverBudget, timerAwaited, timerObserve:
		return k.urgent
	}
	return k.timers
}

func (k *kernel) setTimer(t timer)  { t.of(k).tree.Set(t) }
func (k *kernel) dropTimer(t timer) { t.of(k).tree.Delete(t) }

// dueTimer removes and returns the earliest timer of both kinds that is due.
func (k *kernel) dueTimer() (timer, bool) {
	t, ok := k.timers.tree.Min()
	if u, urgent := k.urgent.tree.Min(); urgent && (!ok || timerLess(u, t)) {
		t, ok = u, true
	}
	if !ok || t.due > k.counters.Now {
		return timer{}, false
	}
	k.dropTimer(t)
	return t, true
}

// index is an ordered set of (group, member) pairs. It is derived from rows.
type index struct {
	tree   sortedSet[pair]
	counts map[string]int  // by group
	hint   *btree.PathHint // speeds up searches, because successive changes are often neighbours; it does not affect results
}

type pair struct {
	group string
	num   uint64
	name  string
}

func newIndex() index {
	return index{btree.NewBTreeGOptions(pairLess, btree.Options{NoLocks: true}), map[string]int{}, new(btree.PathHint)}
}

func pairLess(a, b pair) bool {
	if a.group != b.group {
		return a.group < b.group
	}
	if a.num != b.num {
		return a.num < b.num
	}
	return a.name < b.name
}

func (x index) add(p pair) {
	if _, there := x.tree.SetHint(p, x.hint); !there {
		x.counts[p.group]++
	}
}

func (x index) remove(p pair) {
	if _, there := x.tree.DeleteHint(p, x.hint); !there {
		return
	}
	if x.counts[p.group]--; x.counts[p.group] == 0 {
		delete(x.counts, p.group)
	}
}

// first returns the smallest member of a group.
func (x index) first(group string) (pair, bool) {
	if x.counts[group] == 0 {
		return pair{}, false
	}
	var found pair
	ok := false
	x.each(group, func(p pair) bool { found, ok = p, true; return false })
	return found, ok
}

func (x index) each(group string, visit func(pair) bool) {
	x.tree.Ascend(pair{group: group}, func(p pair) bool { return p.group == group && visit(p) })
}

// all returns the members of a group, for callers that change the index during the iteration.
func (x index) all(group string) []pair {
	var out []pair
	x.each(group, func(p pair) bool { out = append(out, p); return true })
	return out
}

func (x index) count(group string) int { return x.counts[group] }

// rank returns the position of a member in its group, from 1.
func (x index) rank(p pair) int { return x.below(p) - x.below(pair{group: p.group}) + 1 }

// below returns the number of pairs of all groups before p.
func (x index) below(p pair) int {
	return sort.Search(x.tree.Len(), func(i int) bool {
		q, _ := x.tree.GetAt(i)
		return !pairLess(q, p)
	})
}

// before returns the member of a group that stands before the given one.
func (x index) before(p pair) (pair, bool) {
	var found pair
	ok := false
	x.tree.Descend(p, func(q pair) bool {
		if q == p {
			return true
		}
		found, ok = q, q.group == p.group
		return false
	})
	return found, ok
}

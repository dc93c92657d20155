package reconcile

import (
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/doubt"
	"github.com/quiescehq/quiesce/internal/cache/spot"
)

// This file says which keys without a row an approval covers. After an approval, the scan begins again, and checks each key once more.
//
// A person's approval covers only the keys that the question has listed. The leader keeps that list in memory, and logs it with the
// question unless it is too long. Without it, a later leader knows only the examples in the record, and asks again about the other keys.
// The leader's own approval has the largest limit, and covers only the values that Quiesce has written.

// listing has the keys of a question.
type listing struct {
	digests    tupleSet
	isComplete bool // it has every key that the question has found
}

func (l *listing) add(key string) { l.digests.add(keyDigest(key)) }

func (l *listing) has(key string) bool { return l.digests.has(keyDigest(key)) }

// keyDigest is stored, so it must never change.
func keyDigest(key string) string {
	sum := sha256.Sum256([]byte(key))
	return string(sum[:fsm.KeyDigestBytes])
}

// digestsOf returns some keys in the form of fsm.AskForApproval.Listed.
func digestsOf(keys []string) (listed []byte) {
	for _, key := range keys {
		listed = append(listed, keyDigest(key)...)
	}
	return listed
}

// loggedListing returns what a record tells about the keys of its last question.
func loggedListing(record fsm.Reconciliation) *listing {
	l := &listing{isComplete: len(record.Listed) > 0}
	if l.isComplete {
		for digest := range slices.Chunk(record.Listed, fsm.KeyDigestBytes) {
			l.digests.add(string(digest))
		}
		return l
	}

	for _, example := range record.Samples {
		if example.Class == spot.ClassOrphan {
			l.add(example.Key)
		}
	}
	return l
}

// approval is what the present scan may delete.
type approval struct {
	isLeaders bool
	listed    *listing
	left      uint64 // further keys, by the person's limit
}

func (p *reconciliation) presentApproval() approval {
	return approval{isLeaders: p.logged.IsApprovedByLeader(), listed: p.memory.listingOf(p.logged), left: p.logged.Removals - p.logged.Keys.Removed}
}

// listingOf returns the keys of a reconciliation's last question, as far as this leader knows them.
func (r *recollection) listingOf(record fsm.Reconciliation) *listing {
	if listed := r.listing.Load(); listed != nil {
		return listed
	}
	return loggedListing(record)
}

// spend reports whether the approval covers a key, and counts the key towards the limit if so.
func (a *approval) spend(key string, isOwn bool) bool {
	if a.isLeaders {
		return isOwn
	}
	if a.left == 0 || !a.listed.has(key) {
		return false
	}
	a.left--
	return true
}

// isNewcomer reports whether a key has appeared after the question. It cannot have missed a change then, so nobody is asked about it.
// Otherwise visitors who keep creating keys would cause one question after another.
func (a *approval) isNewcomer(key string) bool { return a.listed.isComplete && !a.listed.has(key) }

// needsNoPerson reports whether the leader approves the removal of the values that it has written itself. It does so if ordinary writes
// have deleted their rows, or if only a few deletions were missed and explain all the keys.
func (k *keyPhase) needsNoPerson(waiting uint64) bool {
	record, err := k.mappingRecord()
	if err != nil || k.isAdopted() || k.approval.isLeaders {
		return false
	}

	var need fsm.Need
	k.log.View(func(s *fsm.State) { need, _ = s.NeedOf(k.name) })
	if k.logged.Damage().IsRoutine() {
		// This holds even if the cause has come again since. Otherwise frequent cascades would keep every scan from removing what it has found.
		return need.Damage().IsRoutine()
	}
	return k.logged.Removals == 0 && k.question.written == waiting && doubt.MissedFewDeletions(k.logged, record)
}

// approveItself logs the question and its answer in one entry, so that nobody is alerted.
func (k *keyPhase) approveItself(ctx context.Context) error {
	question := fsm.AskForApproval{ID: k.logged.ID, ApprovalFor: fsm.ApproveOrphans, Reason: "Redis has the values of deleted rows"}
	answer := fsm.ApproveReconciliation{ID: k.logged.ID, Limit: fsm.LeadersApproval, WallMs: uint64(time.Now().UnixMilli()), Queue: true}

	_, err := k.log.Propose(ctx, fsm.Op{Command: question}, fsm.Op{Command: answer})
	return errors.Join(errMoved, err)
}

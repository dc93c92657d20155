package reconcile

import (
	"context"
	"slices"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/orphan"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// cascadedRows is the part of a key phase that finds the rows of a cascade which capture could not follow. Their deletion is proven, so
// each gets the event that capture would have made, and needs no approval.
type cascadedRows struct {
	parents orphan.DeletedParents
	due     []fsm.RowRef // to be enqueued before the next checkpoint
}

func (p *reconciliation) newCascadedRows() cascadedRows {
	if p.logged.Mode == fsm.ReconciliationDryRun {
		return cascadedRows{}
	}

	isOfRows := func(member string) bool {
		_, wasSeen := p.memory.otherMembers.Load(member)
		return wasSeen
	}
	return cascadedRows{parents: orphan.NewDeletedParents(p.mapping, p.deletedParents(), isOfRows)}
}

func (p *reconciliation) deletedParents() (lines string) {
	p.log.View(func(s *fsm.State) {
		need, _ := s.NeedOf(p.name)
		lines = need.DeletedParents
	})
	return lines
}

// formsThatNoteMembers returns rules with which the first phase learns the form of an application's values, or nil if nothing needs that.
func (p *reconciliation) formsThatNoteMembers() *forms.Rules {
	if !p.isAdopted() || p.deletedParents() == "" {
		return nil
	}
	return &forms.Rules{OtherMembers: func(names []string) {
		for _, name := range names {
			p.memory.otherMembers.Store(name, true)
		}
	}}
}

// invalidateCascaded enqueues the events that are due. They are not paced, because no reader will load a deleted row again.
func (k *keyPhase) invalidateCascaded(ctx context.Context) error {
	for batch := range slices.Chunk(k.cascaded.due, fsm.RepairsBatchMax) {
		if err := k.enqueue(ctx, batch); err != nil {
			return err
		}
	}
	k.cascaded.due = nil
	return nil
}

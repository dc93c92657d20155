package outbox

import (
	"context"
	"time"

	"github.com/quiescehq/quiesce/internal/util/pause"
)

// A Redis Cluster has timed epochs: see rediscache.Batch.EnterTimedEpoch. They rest on two rules. Each batch proves that its node still
// leads, so all batches of former leaders have begun before this run. And the run notes when one of its own writes has failed.

// proofRetry is the pause after a failed proof, so that a node without a quorum does not read the same rows in a tight loop.
const proofRetry = 50 * time.Millisecond

// noteStrays ends the timed epochs if a write of a batch may still arrive at a Redis Cluster. All of them count as one, because two
// targets may name the same cluster. It must be called before the batch's rows are released.
func (r *run) noteStrays(done *report) {
	if done.applied && done.isTimed && done.targetFault != nil {
		r.strayBefore = time.Now()
	}
}

// mayWrite reports whether the rows that a round has read may be sent. Removals may arrive in any order, so they need no proof.
func (d *delivery) mayWrite(ctx context.Context) bool {
	if !d.isTimed || !d.rule.mapping.NeedsRow() {
		return true
	}
	err := d.run.parts.Leads(ctx)
	if err == nil {
		d.run.lacksProof.Store(false)
		return true
	}

	if !runEnded(ctx) && !d.run.lacksProof.Swap(true) {
		d.run.logger.Warn("cannot prove that this node still leads, so writes to a Redis Cluster wait; retrying", "mapping", d.rule.name, "error", err)
	}
	_ = pause.For(ctx, proofRetry) // the batch is over in either case
	return false
}

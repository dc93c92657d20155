package replica

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
)

// Reasons why a restore is refused.
const (
	CodeBackupDamaged   = "backup_damaged"
	CodeBackupNewer     = "backup_newer"
	CodeTokensExhausted = "tokens_exhausted"
	CodeRestoreRunning  = "restore_running"
	CodeBackupForeign   = "backup_foreign"
	CodeStateUnsaved    = "state_unsaved"
)

const (
	// restoreTimeout limits the part of a restore in which the cluster has no leader: writing the state to disk, and
	// sending it to a majority.
	restoreTimeout   = 2 * time.Minute
	restoreElections = 50 // election timeouts in which the others must elect another leader and contact this node
	resumeEvery      = 10 * time.Millisecond
	saveBuffer       = 1 << 20
)

// Backup is the state at one moment.
type Backup struct {
	fsm.BackupHeader
	state *fsm.State
}

// Write writes the backup in the format that Restore reads.
func (b *Backup) Write(w io.Writer) error { return b.state.WriteBackup(w, b.Origin) }

// Backup returns the state with every command that was acknowledged before the call, as Read does. It takes almost no
// time, and the cluster continues while the backup is written.
func (r *Replica) Backup(ctx context.Context) (*Backup, error) {
	if err := r.Read(ctx); err != nil {
		return nil, err
	}
	r.machine.mu.Lock()
	state := r.machine.state.Clone()
	r.machine.mu.Unlock()
	return r.backupOf(state), nil
}

func (r *Replica) backupOf(state *fsm.State) *Backup {
	of := fsm.Origin{Cluster: r.stores.Identity().ClusterID, Name: r.cfg.Cluster, WallMs: uint64(time.Now().UnixMilli()), NodeLevel: r.levels().inUse}
	return &Backup{BackupHeader: state.BackupHeader(of), state: state}
}

// StaleBackup backs up the state of this node. It needs no leader, and may lack entries that others have acknowledged.
// Without a leader it includes the whole log, because it is unknown which entries were acknowledged.
func (r *Replica) StaleBackup() (*Backup, error) {
	r.machine.mu.Lock()
	state, applied := r.machine.state.Clone(), r.machine.applied
	r.machine.mu.Unlock()
	if r.Leader().ID == "" {
		var err error
		if state, err = reread(state); err != nil {
			return nil, err
		}
		if _, err := applyLog(r.stores, applied+1, r.raft.LastIndex(), func(entry *raft.Log, e fsm.Entry) { state.Apply(entry.Term, e) }); err != nil {
			return nil, err
		}
	}
	return r.backupOf(state), nil
}

// Restored describes what a restore did, or would do.
type Restored struct {
	Of                      fsm.BackupHeader
	Revision, Token         uint64 // after it
	Sessions, Locks, Events int    // that the backup holds
	Saved                   string // path of the replaced state, saved as a backup on the node SavedOn; "" if it was not saved
	SavedOn                 string
	Tokens                  fsm.RestoredTokens
	Mappings, Services      int // that the backup holds
	Caches                  []fsm.CacheChange
}

// RestoreOptions configure a restore.
type RestoreOptions struct {
	DryRun     bool           // only check whether it is possible
	Foreign    bool           // accept the backup of another cluster
	Unsaved    bool           // continue if the present state cannot be saved first
	Tokens     bool           // add the access tokens of the backup to those of the cluster
	AuditEntry fsm.AuditEntry // for the audit log; Restore adds which backup it was
}

// restoration is a restore that was passed to the goroutine that leads.
type restoration struct {
	state *fsm.State // as read from the backup
	how   RestoreOptions
	into  *Restored
	done  chan error
}

// Restore replaces the present state by that of a backup, on every node. A dry run only checks whether that is
// possible. See fsm.State.Succeed for what remains of the present state, which is first saved on this node. After a
// *RefusedError or ErrNotApplied nothing has changed.
//
// The term is interrupted: requests are refused and nothing expires until a majority has the restored state. Then
// TermStart begins a term in which leases, clock and tasks use only the new state.
func (r *Replica) Restore(ctx context.Context, stream io.Reader, o RestoreOptions) (Restored, error) {
	select {
	case r.restoring <- struct{}{}:
		defer func() { <-r.restoring }()
	default:
		return Restored{}, &RefusedError{Code: CodeRestoreRunning, Detail: "a restore is under way on this node; wait for its end"}
	}
	if err := r.Read(ctx); err != nil {
		return Restored{}, err
	}
	state, header, err := fsm.ReadBackup(stream)
	if err != nil {
		return Restored{}, refusedBackup(err)
	}
	if own := r.stores.Identity().ClusterID; header.Cluster != own && !o.Foreign {
		return Restored{}, &RefusedError{Code: CodeBackupForeign, Detail: fmt.Sprintf("the backup is of %s, and this is %s: to replace the state of this "+
			"cluster with it, run `quiesce backup restore FILE --foreign --reason TEXT`", originText(header.Origin), clusterText(own, r.cfg.Cluster))}
	}
	level := min(max(header.NodeLevel, fsm.LevelMin), fsm.Level)
	if _, err := r.allowedLevel(level); err != nil {
		return Restored{}, err
	}
	if o.Tokens {
		o.AuditEntry.Details = append(o.AuditEntry.Details, "with the access tokens of the backup")
	}
	o.AuditEntry.Subject = originText(header.Origin)
	out := Restored{Of: header}
	out.Sessions, out.Locks, out.Events = state.Held()
	out.Mappings, out.Services = state.Rows("mappings"), state.Rows("services")
	if o.DryRun {
		r.machine.view(func(present *fsm.State, _ uint64) {
			out.Caches = state.CacheChanges(present)
			out.Tokens, err = state.SucceedWithTokens(present, o.AuditEntry, o.Tokens)
		})
		out.Revision, out.Token = state.Revision(), state.Token()
		return out, refusedBackup(err)
	}
	l := r.leading.Load()
	if l == nil {
		return Restored{}, ErrNotLeader
	}
	if err := r.raiseLevel(ctx, l, level); err != nil { // the backup may have rows that an older node cannot read
		return Restored{}, err
	}
	end, err := r.beginChange(ctx) // raft does not restore while the membership changes
	if err != nil {
		return Restored{}, err
	}
	defer end()
	job := &restoration{state: state, how: o, into: &out, done: make(chan error, 1)}
	select {
	case r.restores <- job:
	case <-ctx.Done():
		return Restored{}, fmt.Errorf("%w: %v", ErrNotApplied, context.Cause(ctx))
	case <-r.stopped:
		return Restored{}, fmt.Errorf("%w: the node is stopping", ErrNotApplied)
	}
	select { // the restore continues even if ctx ends now
	case err = <-job.done:
	case <-r.stopped:
		err = fmt.Errorf("%w: the node is stopping", ErrOutcomeUnknown)
	}
	if err != nil {
		return Restored{}, err
	}
	r.awaitResumed(ctx)
	return out, nil
}

// originText describes a backup: its cluster and its time.
func originText(of fsm.Origin) string {
	if of.WallMs == 0 {
		return clusterText(of.Cluster, of.Name)
	}
	return clusterText(of.Cluster, of.Name) + ", taken at " + time.UnixMilli(int64(of.WallMs)).UTC().Format(time.RFC3339)
}

func clusterText(id, name string) string {
	if name == "" {
		return "cluster " + id
	}
	return fmt.Sprintf("cluster %q (%s)", name, id)
}

// refusedBackup returns a refusal that wraps its cause.
func refusedBackup(err error) error {
	code, detail := "", ""
	switch {
	case err == nil:
		return nil
	case errors.Is(err, fsm.ErrNewerBackup):
		code, detail = CodeBackupNewer, "a newer version wrote the backup: restore it with that version"
	case errors.Is(err, fsm.ErrDamagedBackup):
		code, detail = CodeBackupDamaged, "this is not a backup as it was written, or not all of it (unpack a compressed file first; with curl use --data-binary, since -d changes a file)"
	case errors.Is(err, fsm.ErrTokensExhausted):
		code, detail = CodeTokensExhausted, "the token counter has no room for the jump of a restore"
	default:
		return err
	}
	return fmt.Errorf("%w: %w", &RefusedError{Code: code, Detail: detail}, err)
}

// awaitResumed waits until this node serves again, so that the caller can continue at once. The state stays restored in
// any case.
func (r *Replica) awaitResumed(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	for r.Read(ctx) != nil && r.raft.State() == raft.Leader {
		if sleep(ctx, resumeEvery) != nil {
			return
		}
	}
}

// restore replaces the state. The goroutine that begins and ends leadership calls it while this node does not lead, so
// that nothing else is proposed.
func (r *Replica) restore(job *restoration) error {
	r.sending.Lock() // wait until entries that were already being sent have reached raft
	r.sending.Unlock()
	if err := r.raft.Barrier(applyTimeout).Error(); err != nil {
		return fmt.Errorf("%w: entries under way did not settle: %v", ErrNotApplied, err)
	}
	err := r.saveReplaced(job)
	if err != nil {
		return err
	}
	origin := ""
	if of := job.into.Of.Cluster; of != r.stores.Identity().ClusterID {
		origin = cmp.Or(of, "unknown")
	}
	r.machine.view(func(present *fsm.State, _ uint64) {
		job.state.SucceedClaims(present, origin)
		job.into.Caches = job.state.CacheChanges(present)
		job.into.Tokens, err = job.state.SucceedWithTokens(present, job.how.AuditEntry, job.how.Tokens)
	})
	if err != nil {
		return refusedBackup(err)
	}
	job.into.Revision, job.into.Token = job.state.Revision(), job.state.Token()
	index := r.raft.LastIndex() // raft uses the next index for the snapshot
	var content bytes.Buffer
	if err := writeSnapshot(&content, job.state, index+1); err != nil {
		return fmt.Errorf("%w: %v", ErrNotApplied, err)
	}
	if err := r.stores.MarkRestoring(store.Restoring{Voters: len(r.voters()), Index: index + 1}); err != nil {
		return fmt.Errorf("%w: %v", ErrNotApplied, err)
	}
	r.log.Warn("restoring a backup", "of", originText(job.into.Of.Origin), "replaced_state", job.into.Saved, "revision", job.into.Of.Revision, "index", index+1)
	return r.install(&raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Index: index, Size: int64(content.Len())}, &content)
}

// saveReplaced writes the present state to this node's data folder, as a backup that can be restored.
func (r *Replica) saveReplaced(job *restoration) error {
	r.machine.mu.Lock()
	state := r.machine.state.Clone()
	r.machine.mu.Unlock()
	present := r.backupOf(state)
	path, err := r.stores.SaveReplaced(func(w io.Writer) error {
		out := bufio.NewWriterSize(w, saveBuffer)
		return errors.Join(present.Write(out), out.Flush())
	})
	switch {
	case err == nil:
	case job.how.Unsaved:
		r.log.Warn("the state that a restore replaces could not be saved", "err", err)
		return nil
	default:
		return &RefusedError{Code: CodeStateUnsaved, Detail: fmt.Sprintf("the present state could not be saved on node %s before the restore: %v; "+
			"fix the problem, or restore with --unsaved and lose the present state", r.cfg.NodeID, err)}
	}
	if path != "" {
		job.into.Saved, job.into.SavedOn = path, r.cfg.NodeID
		job.how.AuditEntry.Details = append(job.how.AuditEntry.Details, fmt.Sprintf("replaced state: node %s, %s", r.cfg.NodeID, path))
	}
	return nil
}

// install makes raft use the state as its newest snapshot, and returns when a majority has it.
func (r *Replica) install(meta *raft.SnapshotMeta, content io.Reader) error {
	before := r.machine.restored()
	done := make(chan error, 1)
	go func() { done <- r.raft.Restore(meta, content, 0) }() // raft cannot cancel it; it ends with raft or the process
	limit := time.NewTimer(restoreTimeout)
	defer limit.Stop()
	var err error
	select {
	case err = <-done:
	case <-limit.C:
		err = fmt.Errorf("no end within %s", restoreTimeout)
		r.fatal(fmt.Errorf("%w: %v", ErrRestoreUnfinished, err))
		return fmt.Errorf("%w: %v", ErrOutcomeUnknown, err)
	}
	if err != nil && r.machine.restored() == before {
		return errors.Join(fmt.Errorf("%w: %v", ErrNotApplied, err), r.stores.ClearRestoring())
	}
	if err != nil && !r.restoreSucceeded(meta.Index+1, before+1) {
		r.fatal(fmt.Errorf("%w: %v", ErrRestoreUnfinished, err))
		return fmt.Errorf("%w: %v", ErrOutcomeUnknown, err)
	}
	r.log.Warn("restored a backup", "index", meta.Index+1)
	return r.stores.ClearRestoring()
}

// restoreSucceeded reports whether the cluster continues with a restored state, if this node was deposed before a
// majority had it. If a leader has that state, raft applies entries after it. If the others continue without it, this
// node's state belongs to an entry that does not exist. Raft does not notice that, and cannot repair it. Such a node
// must stop, and the mark prevents its restart: see store.MarkRestoring.
func (r *Replica) restoreSucceeded(index uint64, restored int) bool {
	limit := time.NewTimer(restoreElections * r.cfg.ElectionTimeout)
	defer limit.Stop()
	every := time.NewTicker(resumeEvery)
	defer every.Stop()
	for {
		switch {
		case r.machine.restored() != restored:
			return false
		case r.raft.AppliedIndex() > index:
			return true
		}
		select {
		case <-every.C:
		case <-limit.C:
			return false
		case <-r.stopped:
			return false
		}
	}
}

// reread writes and reads a state, so that the result can be changed, unlike a clone.
func reread(state *fsm.State) (*fsm.State, error) {
	var b bytes.Buffer
	if err := state.WriteSnapshot(&b); err != nil {
		return nil, err
	}
	return fsm.ReadSnapshot(&b)
}

func writeSnapshot(w io.Writer, state *fsm.State, applied uint64) error {
	if err := binary.Write(w, binary.BigEndian, applied); err != nil {
		return err
	}
	return state.WriteSnapshot(w)
}

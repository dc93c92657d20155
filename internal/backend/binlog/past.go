package binlog

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	snapshotEvery  = 2 * time.Second
	snapshotAgeMax = mysql.SnapshotIdleMax
	snapshotRest   = 10 // the pause after an attempt to take one, in times that it took

	// lockedMax limits how long MariaDB's snapshot lasts after its first read, because DDL waits for it from then on. It is
	// usually replaced within milliseconds.
	lockedMax = time.Second

	// servingMax is how long a snapshot may go on serving one transaction, although it has expired. If it holds locks, it asks several
	// times a second whether DDL waits, and then gives up.
	servingMax = time.Minute

	// keptMax is how long a stream that is behind keeps a snapshot. It has two, so each must last for twice the lag: it waits until
	// the stream reaches it, and then serves until the stream reaches the next one. That allows for a minute of lag.
	keptMax = 2*time.Minute + snapshotAgeMax
	// keepEvery is how often a stream that waits for its deliveries looks after its snapshots.
	keepEvery = lockedMax / 10

	// A snapshot that has served a cascade is kept until the position after that cascade is stored, but at most for pinnedMax. A
	// stream that takes over may have to read the cascade again.
	pinnedMax = lockedMax / 2
	// queriesEndWithin is how long a query may go on after its stream was ended, because cancelling it would close its snapshot.
	queriesEndWithin = 250 * time.Millisecond

	recentRowsMax = 500_000 // that a snapshot remembers from the log
)

// These errors say why the rows of a cascade are unknown. Users read them as part of a reconciliation's cause.
var (
	errNoSnapshot = errors.New("no snapshot from before it was open")
	errUntracked  = errors.New("the binary log does not show all rows that changed shortly before it")
	errNoIndex    = errors.New("a foreign key has no visible index")
	errUnreadable = errors.New("a table could not be read from the snapshot")
	errDDLWaits   = errors.New("another session waited for a table that the snapshot had locked")
)

// past has snapshots from which a stream learns which rows a parent had when it was changed. A snapshot lacks the rows that
// were written after it, so these are remembered from the log. It belongs to the goroutine of [Stream.Read].
type past struct {
	cascadeSignatures map[tableName]string // see plan.cascadeSignatures
	snapshots         []*snapshot          // oldest first
	due               time.Time            // of the next one, unless the last one holds locks
	rested            time.Time            // none is taken before

	// A new snapshot must see all rows that were read from the log before it, because it will not remember them.
	unseen  bool    // there may be such rows that are not visible yet
	commits commits // of those rows, without GTIDs
}

// snapshot has each row that existed at some time after it was taken, and perhaps others.
type snapshot struct {
	*mysql.Snapshot
	takenAt time.Time
	expires time.Time
	unlock  *time.Timer // closes it even if the stream stands still; nil while it holds no lock
	after   Offset      // it sees no transaction that is logged from here on

	servedFor Offset    // within the last transaction whose cascade it has served
	servedAt  time.Time // from when pinnedMax counts
	servesTo  time.Time // how long it may serve that transaction

	recent map[tableName]*recentRows
	weight int // of all recent rows
}

// recentRows has the rows of a table that were inserted or changed after a snapshot.
type recentRows struct {
	all     []version
	lacking bool                    // some are unknown
	indexes map[string]*recentIndex // by the columns of a foreign key; built when a cascade needs them
}

type recentIndex struct {
	buckets map[string][]version
	covered int // the number of rows that it has
}

// renewSnapshots ends the snapshots that are no longer needed, and takes a new one if that is due. It must not be called between
// the rows of a transaction. A failure only means that cascades cause reconciliations until a later attempt succeeds.
func (s *Stream) renewSnapshots(ctx context.Context) {
	p := &s.past
	if len(p.cascadeSignatures) == 0 {
		return
	}
	s.endUnneeded(ctx)

	began := time.Now()
	oldestHoldsLock := len(p.snapshots) > 0 && p.snapshots[0].unlock != nil
	due := !began.Before(p.due) || oldestHoldsLock
	if !due || len(p.snapshots) == mysql.SnapshotsMax || began.Before(p.rested) {
		return
	}

	next, err := s.takeSnapshot(ctx)
	rest := snapshotRest * time.Since(began)
	if err == nil {
		p.snapshots = append(p.snapshots, next)
		rest = min(rest, lockedMax/10) // it may need a successor long before it expires
	}
	p.due, p.rested = time.Now().Add(snapshotEvery), time.Now().Add(rest)
	s.endUnneeded(ctx)
}

// keepSnapshots extends the snapshots that the stream has yet to pass. Only a stream with work calls it, so an idle or a frozen one holds
// none beyond its usual end.
func (s *Stream) keepSnapshots(ctx context.Context) {
	all := s.past.snapshots
	if len(all) == 0 {
		return
	}
	if s.hasPassedOldest() {
		all = all[1:]
	}

	now := time.Now()
	for _, kept := range all {
		if kept.isAlive(now) && kept.needsExtension(now) {
			kept.keep(ctx)
		}
	}
}

// hasPassedOldest reports whether a newer snapshot serves all that follows the present transaction. Before its offset, the newer one may
// already lack the children that an unread cascade has deleted.
func (s *Stream) hasPassedOldest() bool {
	reached := s.offset
	if s.current.open {
		reached = s.current.begin
	}
	return len(s.past.snapshots) > 1 && !reached.Before(s.past.snapshots[1].after)
}

// endUnneeded ends the snapshots that have expired, and those that a newer one replaces from the present offset on.
func (s *Stream) endUnneeded(ctx context.Context) {
	p := &s.past
	for len(p.snapshots) > 0 {
		oldest := p.snapshots[0]
		replaced := s.hasPassedOldest() && !s.isPinned(oldest)
		if !replaced && oldest.isAlive(time.Now()) {
			return
		}

		oldest.stopTimer()
		oldest.End(ctx)
		p.snapshots = slices.Delete(p.snapshots, 0, 1)
	}
}

func (s *Stream) isPinned(served *snapshot) bool {
	stored := s.stored.Load()
	mayBeReadAgain := stored == nil || stored.Before(served.servedFor)
	return mayBeReadAgain && time.Since(served.servedAt) < pinnedMax
}

// Stored notes that no later stream will begin before the position of a batch. Only the taker of the batches may call it.
func (s *Stream) Stored(ctx context.Context, b Batch) {
	s.stored.Store(new(b.Offset))
	if !s.handling.TryLock() { // the next event or heartbeat ends the snapshot
		return
	}
	defer s.handling.Unlock()

	if !s.current.open {
		s.endUnneeded(ctx)
	}
}

// takeOver continues with the snapshots of an ended stream, so that a change of the mappings loses no cascade. Rows that are read
// twice are remembered twice, which does no harm.
func (s *Stream) takeOver(ended *Stream) {
	if ended == nil {
		return
	}
	if s.head.Continues(ended.head) == nil {
		s.past = ended.past
		ended.past = past{}
		s.inheritIDs(ended)
	}
	ended.Close()
}

// follow takes the cascades of a new plan. The snapshots have not remembered the rows that a changed cascade needs, so they go on
// serving only the other tables.
func (p *past) follow(next *plan) {
	cascadeSignatures := next.cascadeSignatures()
	kept := 0
	for name, text := range cascadeSignatures {
		if p.cascadeSignatures[name] == text {
			kept++
			continue
		}
		p.forget(next.tables[name])
		p.hurry()
	}

	p.cascadeSignatures = cascadeSignatures
	if kept == 0 {
		p.restart()
	}
}

// serve notes that the snapshot is about to be read for a cascade of a transaction.
func (s *snapshot) serve(t *transaction) {
	if s.servedFor != t.begin {
		s.servesTo = time.Now().Add(servingMax)
	}
	s.servedFor = t.begin
	if s.unlock == nil { // on MariaDB the first read counts, because the snapshot holds locks from then on
		s.servedAt = time.Now()
	}
}

// limitLocks must precede a read after which the server keeps its locks.
func (s *snapshot) limitLocks() {
	if s.unlock == nil {
		s.expires, s.unlock = time.Now().Add(lockedMax), time.AfterFunc(lockedMax, s.Close)
	}
}

// whyStop returns an error if the snapshot must not go on serving its transaction.
func (s *snapshot) whyStop(ctx context.Context) error {
	now := time.Now()
	if now.After(s.servesTo) {
		return errNoSnapshot
	}
	if !s.needsExtension(now) {
		return nil
	}
	return s.extend(ctx)
}

func (s *snapshot) isAlive(now time.Time) bool {
	return now.Before(s.expires) && now.Sub(s.takenAt) < keptMax
}

// needsExtension reports whether a third of the snapshot's lifetime has passed. A stream that is not behind has replaced it by then.
func (s *snapshot) needsExtension(now time.Time) bool { return s.expires.Sub(now) < s.lifetime()*2/3 }

// lifetime returns how long the snapshot lasts from its last extension on.
func (s *snapshot) lifetime() time.Duration {
	if s.unlock != nil {
		return lockedMax
	}
	return snapshotAgeMax
}

// extend postpones the snapshot's expiry, or returns an error if a statement waits for its locks. All statements on a table queue up behind a
// waiting ALTER TABLE, which is worse than a reconciliation.
func (s *snapshot) extend(ctx context.Context) error {
	if s.unlock != nil {
		switch isHeldUp, err := s.HoldsUpDDL(ctx); {
		case err != nil:
			return errUnreadable
		case isHeldUp:
			return errDDLWaits
		}
	}

	s.expires = time.Now().Add(s.lifetime())
	return nil
}

// keep extends a snapshot that is not being read, also at the server. If that fails, the snapshot expires at once.
func (s *snapshot) keep(ctx context.Context) {
	s.stopTimer()
	if s.Ping(ctx) != nil || s.extend(ctx) != nil {
		s.expires = time.Time{}
		s.Close()
		return
	}

	if s.unlock != nil {
		s.unlock.Reset(lockedMax)
	}
}

// endServing gives the snapshot that has served a transaction its usual end again.
func (p *past) endServing(t *transaction) {
	for _, s := range p.snapshots {
		if s.servedFor == t.begin && s.unlock != nil {
			s.unlock.Reset(time.Until(s.expires))
		}
	}
}

func (s *snapshot) stopTimer() {
	if s.unlock != nil {
		s.unlock.Stop()
	}
}

func (s *Stream) takeSnapshot(ctx context.Context) (*snapshot, error) {
	// A row that was read from the log but is not visible yet would be neither in the snapshot nor remembered, and a cascade would miss it.
	if err := s.awaitRead(ctx); err != nil {
		return nil, err
	}

	opened, err := s.server.account.Snapshot(ctx)
	if err != nil {
		return nil, err
	}

	next := &snapshot{Snapshot: opened, takenAt: time.Now(), expires: time.Now().Add(snapshotAgeMax), recent: map[tableName]*recentRows{}}
	// Ask for the end after the snapshot is open. With an earlier offset, it could serve a cascade whose deleted rows it no longer has.
	if next.after, err = s.head.endVia(ctx, opened); err != nil {
		opened.Close()
		return nil, err
	}
	return next, nil
}

// awaitRead returns nil when the transactions that were given to [past.await] are visible.
func (s *Stream) awaitRead(ctx context.Context) error {
	p := &s.past
	if !p.unseen {
		return nil
	}

	if s.from.kind == kindGTID {
		s.mu.Lock()
		p.commits.gtids = s.gtidsWith(s.current.gtid)
		s.mu.Unlock()
	}

	if err := s.server.awaitVisible(ctx, s.from.kind, p.commits); err != nil {
		return err
	}
	p.unseen, p.commits = false, commits{}
	return nil
}

// before returns the newest snapshot that does not see a transaction, or nil.
func (p *past) before(t *transaction) *snapshot {
	for _, s := range slices.Backward(p.snapshots) {
		isUsable := s.isAlive(time.Now()) || s.servedFor == t.begin
		if s.after.Before(t.begin) && isUsable {
			return s
		}
	}
	return nil
}

// drop closes a snapshot without waiting for the server.
func (p *past) drop(dropped *snapshot) {
	dropped.stopTimer()
	dropped.Close()
	p.snapshots = slices.DeleteFunc(p.snapshots, func(s *snapshot) bool { return s == dropped })
}

// restart drops all snapshots, and lets the next one be taken at once.
func (p *past) restart() {
	p.close()
	p.hurry()
}

func (p *past) hurry() {
	p.due = time.Time{}
	p.rested = time.Time{}
}

func (p *past) close() {
	for len(p.snapshots) > 0 {
		p.drop(p.snapshots[0])
	}
}

// await makes the next snapshot wait until a transaction is visible.
func (p *past) await(t *transaction) {
	p.unseen, p.commits.offset = true, t.begin
	if t.commitsXID != "" {
		all := append(p.commits.xids, t.commitsXID)
		p.commits.xids = all[max(0, len(all)-xidsAwaitedMax):]
	}
}

// xidsAwaitedMax bounds the list while no snapshot can be taken. Earlier commits have long become visible by then.
const xidsAwaitedMax = 1000

// remember notes that a transaction has given a table a row that the snapshots may lack.
func (p *past) remember(t *transaction, table tableName, v version) {
	p.await(t)
	for _, s := range p.snapshots {
		recent := s.recentOf(table)
		switch {
		case recent.lacking:
		case s.weight+v.weight() > recentRowsMax:
			// Mark the table as incomplete. If the row were only left out, a cascade would miss it without requesting a reconciliation.
			s.lose(table)
		default:
			recent.all = append(recent.all, v)
			s.weight += v.weight()
		}
	}
}

// lose notes that a transaction has written unknown rows of a table, and of the tables below it.
func (p *past) lose(t *transaction, table *watched) {
	p.await(t)
	p.forget(table)
}

// forget notes that the snapshots may lack rows of a table, and of the tables below it.
func (p *past) forget(table *watched) {
	tables := []*watched{table}
	for i := 0; i < len(tables); i++ {
		for _, s := range p.snapshots {
			s.lose(tables[i].name)
		}
		for _, e := range tables[i].children {
			if e.onUpdate == ruleCascade && !slices.Contains(tables, e.child) {
				tables = append(tables, e.child)
			}
		}
	}
}

func (s *snapshot) recentOf(table tableName) *recentRows {
	if s.recent[table] == nil {
		s.recent[table] = &recentRows{indexes: map[string]*recentIndex{}}
	}
	return s.recent[table]
}

func (s *snapshot) lose(table tableName) {
	recent := s.recentOf(table)
	for _, v := range recent.all {
		s.weight -= v.weight()
	}
	*recent = recentRows{lacking: true}
}

// children calls take with each row that may refer to one of some values, until take returns false. limit is the number of rows
// after which take certainly does. The snapshot must be dropped after any error of its own.
func (s *snapshot) children(ctx context.Context, e *cascadingKey, values []version, limit int, take func(version) bool) error {
	recent := s.recentOf(e.child.name)
	switch {
	case recent.lacking:
		return errUntracked
	case e.index == "":
		return errNoIndex
	}

	lookup := mysql.Lookup{Database: e.child.name.database, Table: e.child.name.table, Index: e.index, Select: e.child.tracked, Limit: limit}
	for _, name := range e.columns {
		lookup.By = append(lookup.By, e.child.columns[name].Column)
	}
	for _, v := range values {
		lookup.Values = append(lookup.Values, v)
	}
	if err := s.find(ctx, lookup, take); err != nil {
		return err
	}

	// The snapshot lacks the rows that were written after it, so add those that were remembered from the log.
	for _, rows := range recent.referringTo(e, values) {
		for _, v := range rows {
			if !take(v) {
				return nil
			}
		}
	}
	return nil
}

// find reads rows for as long as they keep coming and nobody waits for the snapshot's locks.
func (s *snapshot) find(ctx context.Context, lookup mysql.Lookup, take func(version) bool) error {
	stopped := s.whyStop(ctx)
	if stopped != nil {
		return stopped
	}

	if s.unlock != nil {
		s.unlock.Stop()
		defer s.unlock.Reset(lockedMax) // for the next event of the transaction
	}

	err := s.Find(ctx, lookup, func(cells []mapping.Cell) bool {
		stopped = s.whyStop(ctx)
		return stopped == nil && take(cells)
	})
	if stopped == nil && err != nil {
		return errUnreadable
	}
	return stopped
}

// referringTo returns lists of rows among which are all that refer to one of some values.
func (r *recentRows) referringTo(e *cascadingKey, values []version) [][]version {
	buckets := r.index(e).buckets
	lists := [][]version{buckets[anyValue]}
	for _, v := range values {
		bucket := e.bucket(v)
		if bucket == anyValue {
			return [][]version{r.all}
		}
		lists = append(lists, buckets[bucket])
	}
	return lists
}

func (r *recentRows) index(e *cascadingKey) *recentIndex {
	name := strings.Join(e.columns, "\x00")
	if r.indexes[name] == nil {
		r.indexes[name] = &recentIndex{buckets: map[string][]version{}}
	}

	x := r.indexes[name]
	for _, v := range r.all[x.covered:] {
		if values := e.child.cells(v, e.columns); !values.hasNull() {
			bucket := e.bucket(values)
			x.buckets[bucket] = append(x.buckets[bucket], v)
		}
	}
	x.covered = len(r.all)
	return x
}

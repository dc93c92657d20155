package catalog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/cache/shard"
	"github.com/quiescehq/quiesce/internal/cluster/leader"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
	"github.com/quiescehq/quiesce/internal/util/pause"
	"github.com/quiescehq/quiesce/internal/util/tempo"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	tablesCheckedEvery  = 30 * time.Second
	tablesListedEvery   = time.Second     // a new or changed mapping is checked at once
	tablesCheckedAgain  = 5 * time.Second // while a mapping does not fit its table, which may be changed back
	tablesCheckedWithin = 5 * time.Second
	tableCheckedLately  = time.Second // invalid keys cause at most one check in this time

	unsharedChecksMax = 4 // at once, which leaves half of an account's connections to other work
)

// checkedTable has the methods of a source that the checks use. [mysql.Source] implements it.
type checkedTable interface {
	fingerprinted
	ColumnsOf(ctx context.Context, spec mapping.Spec) ([]mapping.Column, error)
}

// checkedTriggers has the methods of the outbox account that the checks use. [mysql.OutboxSource] implements it.
type checkedTriggers interface {
	fingerprinted
	ListTriggers(ctx context.Context) (mysql.TriggerList, error)
	Triggers(ctx context.Context, list mysql.TriggerList, spec mysql.TriggerSpec) (mysql.TriggerState, error)
	Storage(ctx context.Context) (mysql.Storage, error)
	ChangedSince(ctx context.Context, reading mysql.Storage, tables []string) (changed []string, isKnown bool)
	BegunDDL(ctx context.Context) (begun mysql.DDLCount, since time.Time, err error)
	RunningDDL(ctx context.Context) (possible, certain mysql.DDLCount, err error)
	TriggerVersions(ctx context.Context) (map[string]bool, error)
}

type fingerprinted interface {
	Fingerprint(ctx context.Context) (string, error)
}

// TableChecks compares mappings with their tables: twice a minute as a task of the leader, and when a delivery, a
// reconciliation or a key does not fit its mapping. It adds a harmless change to the mapping's record. Any other change
// stops the mapping, and the record then says what to do. It also checks how changes arrive: see [observe.Way].
type TableChecks struct {
	Capture Capture // set before the first use; nil: no source has a binlog account
	// Progress gets a signal, if it has room, when a look for DDL has ended. It is set before the first use.
	Progress chan<- struct{}

	sources  map[string]checkedTable
	shards   shard.Servers
	shapes   shard.Shapes
	outboxes map[string]checkedTriggers
	log      leader.Log
	logger   *slog.Logger
	nudged   chan struct{}

	mu      sync.Mutex
	looked  map[string]time.Time      // time of the last check, by mapping
	seen    map[string]sighting       // by mapping, in this term
	storage map[string]storageReading // by source
	aliases map[string]aliases        // by mapping

	// The checks of one round share what concerns a whole source.
	accountFaults coalesce.Group[string]
	triggerLists  coalesce.Group[mysql.TriggerList]
	storages      coalesce.Group[mysql.Storage]

	ddlLooks map[string]*ddlLooks // by source with an outbox account; mu guards their fields

	renamed sync.Map // mapping -> the last result of mapping.Spec.RenamedColumn
}

// NewTableChecks returns the checks of the tables of the sources.
func NewTableChecks(servers Servers, log leader.Log, logger *slog.Logger) *TableChecks {
	c := &TableChecks{sources: map[string]checkedTable{}, outboxes: map[string]checkedTriggers{}, shards: servers.Sources, log: log, logger: logger,
		looked: map[string]time.Time{}, aliases: map[string]aliases{}, seen: map[string]sighting{}, storage: map[string]storageReading{}, nudged: make(chan struct{}, 1),
		ddlLooks: map[string]*ddlLooks{}}
	for name, s := range servers.Sources {
		c.sources[name] = s
	}
	for name, s := range servers.Outboxes {
		c.outboxes[name] = s
		c.ddlLooks[name] = &ddlLooks{asked: make(chan struct{}, 1)}
	}
	return c
}

// Name implements replica.Task.
func (c *TableChecks) Name() string { return "table checks" }

// Run implements replica.Task. It forgets what was seen in an earlier term.
func (c *TableChecks) Run(ctx context.Context) error {
	c.mu.Lock()
	clear(c.seen)
	c.mu.Unlock()

	// The regular round has a goroutine of its own, because barriers wait for the urgent checks. At first all checks are urgent.
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() {
		if every := tempo.Of(tablesCheckedEvery); pause.For(ctx, every) == nil {
			leader.Every(ctx, every, nil, c.Round)
		}
	})
	for source := range c.ddlLooks {
		running.Go(func() { c.serveDDLLooks(ctx, source) })
	}
	leader.Every(ctx, tablesListedEvery, c.nudged, func(ctx context.Context) { c.round(ctx, c.urgent) })
	return nil
}

// Nudge has the mappings that are new or have changed checked now.
func (c *TableChecks) Nudge() { leader.Wake(c.nudged) }

// Round checks every mapping.
func (c *TableChecks) Round(ctx context.Context) {
	c.round(ctx, func(fsm.Mapping) bool { return true })
}

// urgent reports whether a mapping is new, has changed with its table or without, or has a fault that may have been mended.
func (c *TableChecks) urgent(m fsm.Mapping) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	seen := c.seen[m.Name]
	unchecked := seen.Checked != seen.tried
	inDoubt := m.Changed != "" || m.Inactive != "" || seen.Fault != "" || unchecked
	retryDue := time.Since(seen.tried) >= tempo.Of(tablesCheckedAgain)
	return seen.wanted || seen.index != m.Index || c.ddlLooks[m.Source].outdates(m.Name, seen) || (inDoubt && retryDue)
}

func (c *TableChecks) round(ctx context.Context, due func(fsm.Mapping) bool) {
	listed, records := time.Now(), map[string]fsm.Mapping{}
	c.log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool { records[m.Name] = m; return true })
	})
	c.mu.Lock()
	maps.DeleteFunc(c.seen, func(name string, seen sighting) bool { return records[name].Name == "" && seen.tried.Before(listed) })
	c.mu.Unlock()

	began := time.Now()
	var sources sync.WaitGroup // one that does not answer must not hold up the others
	for source := range c.sources {
		var own []fsm.Mapping
		for _, name := range slices.Sorted(maps.Keys(records)) {
			if records[name].Source == source && due(records[name]) {
				own = append(own, records[name])
			}
		}
		sources.Go(func() { c.checkAll(ctx, own, began) })
	}
	sources.Wait()
}

// checkAll checks some mappings of one source.
func (c *TableChecks) checkAll(ctx context.Context, records []fsm.Mapping, began time.Time) {
	// Concurrent descriptions of tables share a statement. The check of a sharded mapping needs a connection to itself.
	var sharing, sharded []fsm.Mapping
	for _, record := range records {
		if record.Sharded() {
			sharded = append(sharded, record)
		} else {
			sharing = append(sharing, record)
		}
	}

	check := func(record fsm.Mapping) { c.check(ctx, record, began) }
	coalesce.ForEach(sharing, coalesce.BatchMax, check)
	coalesce.ForEach(sharded, unsharedChecksMax, check)
}

// Look compares a mapping with its table now, and reports whether its record has changed. Callers use it when a table
// differs from what the mapping expects.
func (c *TableChecks) Look(ctx context.Context, name string) (moved bool) {
	_, moved = c.follow(ctx, c.record(name))
	return moved
}

// lookLately is Look for an invalid key, which may be the caller's mistake: it checks the table at most once a second.
// It returns the present record.
func (c *TableChecks) lookLately(ctx context.Context, record fsm.Mapping) (now fsm.Mapping, moved bool) {
	if c == nil {
		return record, false
	}
	c.mu.Lock()
	lately := time.Since(c.looked[record.Name]) < tableCheckedLately
	c.mu.Unlock()
	if !lately {
		return c.follow(ctx, record)
	}
	now = c.record(record.Name)
	return now, now.Index != record.Index
}

// Changed returns why a mapping no longer fits its table, or "".
func (c *TableChecks) Changed(name string) string { return explain.Cause(c.record(name).Changed) }

func (c *TableChecks) record(name string) (record fsm.Mapping) {
	c.log.View(func(s *fsm.State) { record, _ = s.Mapping(name) })
	return record
}

// follow applies a change of a mapping's table, if there is one, and logs it. If the source does not answer, nothing
// changes.
func (c *TableChecks) follow(ctx context.Context, record fsm.Mapping) (now fsm.Mapping, moved bool) {
	now, _, _ = c.followOrFail(ctx, record)
	return now, now.Index != record.Index
}

// followOrFail also returns the columns as the server has them. Those of the record keep the former bounds of a narrowed key column.
func (c *TableChecks) followOrFail(ctx context.Context, record fsm.Mapping) (now fsm.Mapping, present []mapping.Column, err error) {
	c.mu.Lock()
	c.looked[record.Name] = time.Now()
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, tablesCheckedWithin)
	defer cancel()
	found, present, err := c.compare(ctx, record)
	if err == nil {
		c.log.View(func(s *fsm.State) { found = WithExclusions(s, record, found, present) })
	}
	if err != nil || found == nil {
		return record, present, err
	}
	results, err := c.log.Propose(ctx, fsm.Op{Command: *found})
	if errors.Is(err, leader.ErrNotLeader) {
		return record, present, err // the leader checks by itself
	}
	if err != nil || results[0].Refused() && results[0].Code != fsm.CodeVersionMismatch {
		err = cmp.Or(err, errNotRecorded)
		c.logger.Warn("could not record a change of a mapped table, retrying", "mapping", record.Name, "error", err)
		return record, present, err
	}
	now = c.record(record.Name)
	switch {
	case now.Changed != "" && now.Changed != record.Changed:
		c.logger.Warn("a cache does not match its table any more, so it writes no values", "mapping", record.Name, "reason", explain.Cause(now.Changed))
	case now.Inactive != "" && now.Inactive != record.Inactive:
		c.logger.Warn("some keys of an adopted cache may no longer be invalidated", "mapping", record.Name, "reason", explain.Inactive(now))
	case record.Changed != "" && now.Changed == "":
		c.logger.Info("a cache matches its table again", "mapping", record.Name)
	case now.Index != record.Index:
		c.logger.Info("a cached table has changed; the cache still works", "mapping", record.Name, "needs_reconciliation", explain.Cause(found.Need))
	}
	return now, present, nil
}

var errNotRecorded = errors.New("the log refused a change of the table")

// compare returns the changes of a mapping's table, or nil if the record is up to date. Unless the mapping is sharded, it also returns
// the columns that it has read.
func (c *TableChecks) compare(ctx context.Context, record fsm.Mapping) (*fsm.ObserveTable, []mapping.Column, error) {
	source := c.sources[record.Source]
	if source == nil {
		return nil, nil, ErrSourceUnreachable
	}
	var spec mapping.Spec
	var was []mapping.Column
	if err := errors.Join(json.Unmarshal(record.Spec, &spec), json.Unmarshal(record.Columns, &was)); err != nil {
		return nil, nil, err // written by another version
	}
	if record.Sharded() {
		found, err := c.compareShards(ctx, record, spec, was)
		return found, nil, err
	}
	is, err := presentColumns(ctx, source, spec)
	followed := mapping.Followed{Columns: was}
	change := fsm.TableChange{What: strings.Join(spec.Tables(), " or "), Remedy: fsm.RemedyRestore}
	switch {
	case err == nil:
		followed = spec.Adapt(was, is)
		change = observe.TableChange(followed)
		c.renamed.Store(record.Name, spec.RenamedColumn(was, is))
	case !errors.Is(err, mysql.ErrTableChanged):
		return nil, nil, err
	}
	columns, inactive, err := storedAfter(record, followed)
	if err != nil {
		return nil, nil, err
	}

	var changed fsm.Cause
	if change.What != "" {
		changed = fsm.CauseTableChanged.With(change.Stored())
	}
	if string(columns) == string(record.Columns) && changed == record.Changed {
		return nil, is, nil
	}

	harm := changed.AsNeed()
	if changed == "" && followed.Need != "" {
		harm = fsm.CauseTableChanged.With(followed.Need).AsNeed()
		switch {
		case followed.KeepsKeys && spec.Way == mapping.WayBinlog: // capture judges what else the migration has done
			harm.Damage = fsm.OfMigration
		case record.Inactive != "":
			harm = fsm.CauseReactivated.Cause().AsNeed()
		}
	}
	if !harm.Damage.HasAny(fsm.DamageRowsGone) && c.mayHaveMisread(record.Name, spec, was, is) {
		harm = causeReordered.AsNeed()
	}

	found := fsm.ObserveTable{Mapping: record.Name, Index: record.Index, Columns: columns, Changed: changed, Inactive: inactive}
	return new(found.WithNeed(harm)), is, nil
}

// storedAfter returns the columns of a mapping after a change of its table, and what the mapping no longer follows.
func storedAfter(record fsm.Mapping, followed mapping.Followed) (columns []byte, inactive string, err error) {
	columns, err = json.Marshal(followed.Columns)
	inactive = followed.Inactive
	if followed.IsRespelled {
		inactive = fsm.InactiveByRespelling(inactive)
	}
	inactive = text.Clip(inactive, fsm.ErrorBytesMax)

	// If the keys got another form during an upgrade, the record lacks their declared types. No later migration can then show that
	// the form is back, so only a person ends the doubt.
	_, knowsTypes := mapping.SpecOf(record.Spec).StoredRespelling(record.Columns)
	staysRespelled := record.IsRespelled() && !knowsTypes
	if staysRespelled {
		inactive = record.Inactive
	}

	// The state ignores a declaration that equals the record byte for byte. With this line break, a confirmation never does.
	if followed.IsRespelled || staysRespelled {
		columns = append(columns, '\n')
	}
	return columns, inactive, err
}

// presentColumns returns the columns of a mapping's tables. An adopted cache can do without a joined table that is gone.
func presentColumns(ctx context.Context, source checkedTable, spec mapping.Spec) ([]mapping.Column, error) {
	all, err := source.ColumnsOf(ctx, spec)
	if !errors.Is(err, mysql.ErrTableChanged) || spec.Mode != mapping.Invalidate {
		return all, err
	}

	if all, err = source.ColumnsOf(ctx, mapping.Spec{Database: spec.Database, Table: spec.Table}); err != nil {
		return nil, err
	}
	for _, table := range slices.Compact(slices.Sorted(slices.Values(spec.Tables()[1:]))) {
		own, err := source.ColumnsOf(ctx, mapping.Spec{Database: spec.Database, Table: table})
		if err != nil && !errors.Is(err, mysql.ErrTableChanged) {
			return nil, err
		}
		all = append(all, spec.Embedded(table, own)...)
	}
	return all, nil
}

// findings returns what a check of a mapping reports about its table and triggers, besides the specification.
func (c *TableChecks) findings(ctx context.Context, name string) (out []mysql.Finding) {
	if c == nil {
		return nil
	}
	record := c.record(name)
	if record.Name == "" {
		return nil
	}
	now, columns, _ := c.followOrFail(ctx, record)
	if now.Changed != "" {
		out = append(out, mysql.Finding{Level: mysql.LevelWarning, Field: "table", Reason: explain.Cause(now.Changed)})
	}
	if way, _, err := c.observe(ctx, record, columns, c.Way(record).Name == api.WayTrigger, time.Now()); err == nil && way.Fault+way.Doubt != "" {
		out = append(out, mysql.Finding{Level: mysql.LevelWarning, Field: "table", Reason: strings.TrimSuffix(way.Fault+way.Doubt+": "+way.Next, ": ")})
	}
	return out
}

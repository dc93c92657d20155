package catalog

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/cache/observe"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Capture is the reader of binary logs.
type Capture interface {
	CheckCapture(ctx context.Context, spec mapping.Spec) []mysql.Finding
	CaptureFault(m fsm.Mapping) (fault, next string)                   // may be called within Log.View
	CaptureFilter(ctx context.Context, source string) (setting string) // by which the server leaves databases out of its log
	IsRelayFailing(source string) bool
}

// sighting is what this leader knows of one mapping.
type sighting struct {
	observe.Way
	revision uint64    // of the mapping when it was last tried
	index    uint64    // of its record then
	tried    time.Time // when that try began
	wanted   bool      // a caller gave up before its check had ended
	ids      origin    // as its last complete check has read them, without the triggers
	triggers string    // as that check has read them: see mysql.TriggerState.Created
}

// Way returns a mapping's way. It may be called within Log.View.
func (c *TableChecks) Way(m fsm.Mapping) observe.Way {
	c.mu.Lock()
	seen, looks := c.seen[m.Name], c.ddlLooks[m.Source]
	isOutdated := looks.outdates(m.Name, seen)
	if looks != nil {
		seen.DDLLook = looks.last
	}
	c.mu.Unlock()

	switch {
	case seen.revision != m.Revision || seen.Name == "":
		seen.Way = observe.Way{Name: c.declaredWay(m)}
	case seen.index != m.Index || isOutdated: // the table has changed since, and may have lost its triggers
		seen.Checked = time.Time{}
	}
	if seen.Name == api.WayBinlog && c.Capture != nil {
		if fault, next := c.Capture.CaptureFault(m); fault != "" {
			seen.Fault, seen.Next = fault, next
		}
	}
	if renamed, known := c.renamed.Load(m.Name); known {
		seen.Renamed = renamed.(string)
	}
	return seen.Way
}

func (c *TableChecks) declaredWay(m fsm.Mapping) string {
	way := cmp.Or(mapping.SpecOf(m.Spec).Way, api.WayOutbox)
	if way == api.WayOutbox && c.outboxes[m.Source] == nil {
		return api.WayDirect
	}
	return way
}

// Check compares a mapping with its table and triggers now. If ctx ends first, the next round does.
func (c *TableChecks) Check(ctx context.Context, name string) {
	record := c.record(name)
	c.check(ctx, record, time.Now())
}

// check is Check with observations that were all begun after a moment, before which the caller has read the record.
func (c *TableChecks) check(caller context.Context, listed fsm.Mapping, began time.Time) {
	name, record := listed.Name, c.record(listed.Name)
	if record.Name == "" {
		return
	}
	if record.Index != listed.Index { // its triggers may have been replaced since the round has listed them
		began = time.Now()
	}

	ctx, cancel := context.WithTimeout(caller, 2*tablesCheckedWithin)
	defer cancel()
	c.mu.Lock()
	before := c.seen[name]
	c.mu.Unlock()

	record, columns, err := c.followOrFail(ctx, record)
	now := sighting{revision: record.Revision, index: record.Index, tried: began}
	var found origin
	if err == nil {
		now.Way, found, err = c.observe(ctx, record, columns, before.Name == api.WayTrigger, began)
	}
	if err == nil {
		now.Checked = began
		now.ids = origin{server: found.server, table: found.table, outbox: found.outbox}
		now.triggers, found.triggerVersions = found.triggerVersions, ""
		err = c.conclude(ctx, record, before, now.Way, found)
	}

	if err != nil {
		now.Way = observe.Way{}
		if before.index == now.index {
			now.Way, now.ids, now.triggers = before.Way, before.ids, before.triggers
		}
		now.Doubt, now.Next = "its table could not be checked: "+PublicReason(err), "quiesce mapping check "+name
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil && caller.Err() != nil { // which says nothing about the table
		seen := c.seen[name]
		seen.wanted = true
		c.seen[name] = seen
		return
	}
	if now.Name = cmp.Or(now.Name, c.declaredWay(record)); !began.Before(c.seen[name].tried) {
		c.seen[name] = now
	}
}

// origin identifies a table, its triggers and the outbox table. A part is empty if it could not be seen. The record has the last part in a
// field of its own, because earlier releases compare the others as a text.
type origin struct {
	server, table, triggers, outbox string

	triggerVersions string // what triggers is the digest of; only a sighting keeps it
}

const outboxTable = "quiesce_outbox"

// wrong is in place of a part of an origin while changes are missed because of it.
const wrong = "wrong"

func (o origin) misses() bool { return o.table == wrong || o.triggers == wrong }

func (o origin) String() string {
	if o == (origin{}) {
		return ""
	}
	return o.server + "/" + o.table + "/" + o.triggers
}

func parseOrigin(s string) (o origin) {
	o.server, s, _ = strings.Cut(s, "/")
	o.table, o.triggers, _ = strings.Cut(s, "/")
	return o
}

func digest(s string) string {
	if s == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(s))
	return fmt.Sprintf("%x", sum[:8])
}

// observe asks the source about a mapping's way. One that does not name a way needs triggers once it was seen to have some.
func (c *TableChecks) observe(ctx context.Context, record fsm.Mapping, columns []mapping.Column, hadTriggers bool,
	since time.Time,
) (way observe.Way, found origin, err error) {
	spec, outbox := mapping.SpecOf(record.Spec), c.outboxes[record.Source]
	switch way.Name = c.declaredWay(record); {
	case way.Name == api.WayTrigger && outbox == nil:
		way.Fault = mapping.NoOutbox(record.Source)
		return way, found, nil
	case record.Sharded():
		return c.observeShards(ctx, record), found, nil
	case way.Name == api.WayBinlog:
		return c.observeFiltered(ctx, record, spec, since)
	case way.Name == api.WayDirect:
		return way, found, nil
	case spec.Way == "" && (hadTriggers || parseOrigin(record.Origin).triggers != ""):
		way.Name = api.WayTrigger
	}

	if record.Changed != "" {
		return way, found, nil
	}
	if way.Fault, err = c.accountFault(ctx, record.Source, since); err != nil || way.Fault != "" {
		return way, origin{table: wrong}, err
	}

	list, err := c.triggerLists.Since(ctx, record.Source, since, outbox.ListTriggers)
	if err != nil {
		return way, found, err
	}
	needed := mysql.TriggerSpecOf(record.Name, spec)
	needed.Present = columns
	triggers, err := outbox.Triggers(ctx, list, needed)
	if err != nil {
		return way, found, err
	}
	storage, err := c.storageOf(ctx, record.Source, since)
	if err != nil {
		return way, found, err
	}

	found = originOf(storage, spec)
	found.triggers, found.triggerVersions = digest(triggers.Created), triggers.Created
	if spec.Way == "" && (triggers.InPlace > 0 || triggers.Elsewhere != "") {
		way.Name = api.WayTrigger
	}
	if way.Name != api.WayTrigger {
		found.triggers = ""
	}

	switch {
	case way.Name == api.WayTrigger && triggers.String() != "":
		way.Fault, way.Next, found.triggers = triggers.String(), "quiesce source triggers "+record.Name+" --apply", wrong
	case triggers.Grant != "" && way.Name == api.WayTrigger:
		way.Doubt, way.Next = "the outbox account cannot see whether all triggers are there; as an administrator of MySQL, run", triggers.Grant
	case storage.Grant != "":
		way.Doubt, way.Next = "the outbox account cannot see whether the table was truncated or restored; as an administrator of MySQL, run", storage.Grant
	case triggers.Cascades != "" && way.Name == api.WayTrigger:
		way.Doubt, way.Next = triggers.Cascades, "quiesce cache add "+record.Name+" --way binlog"
		if record.File != "" {
			way.Doubt += "; first write way: binlog into its entry in the file " + record.File
		}
	}
	return way, found, nil
}

func originOf(storage mysql.Storage, spec mapping.Spec) origin {
	ids := ""
	for _, table := range spec.Tables() {
		ids = strings.TrimSpace(ids + " " + storage.Of(table))
	}

	found := origin{server: digest(storage.Server), table: digest(ids)}
	if spec.Way != mapping.WayBinlog {
		found.outbox = digest(storage.Of(outboxTable))
	}
	return found
}

// observeFiltered is observe for the way binlog. A server that filters its log judges DDL by the session's default database, so
// the log may lack a TRUNCATE of any table. Only InnoDB's ids of the tables show that.
func (c *TableChecks) observeFiltered(ctx context.Context, record fsm.Mapping, spec mapping.Spec, since time.Time) (observe.Way, origin, error) {
	way, filter := observe.Way{Name: api.WayBinlog}, ""
	if c.Capture != nil {
		filter = c.Capture.CaptureFilter(ctx, record.Source)
	}
	if filter == "" || record.Changed != "" {
		return way, origin{}, nil
	}

	unseen := "with " + filter + ", the binary log may lack a TRUNCATE of the table"
	if c.outboxes[record.Source] == nil {
		way.Doubt = unseen + "; remove that setting, or give the source an outbox account, which can see that"
		way.Next = mapping.OutboxCommand(record.Source)
		return way, origin{}, nil
	}

	fault, err := c.accountFault(ctx, record.Source, since)
	if err != nil || fault != "" {
		way.Doubt = unseen + ", and " + fault
		return way, origin{}, err
	}

	storage, err := c.storageOf(ctx, record.Source, since)
	if storage.Grant != "" {
		way.Doubt, way.Next = unseen+", and the outbox account cannot see one either; as an administrator of MySQL, run", storage.Grant
	}
	return way, originOf(storage, spec), err
}

// accountFault returns a result of sameDatabase from after a moment.
func (c *TableChecks) accountFault(ctx context.Context, source string, since time.Time) (string, error) {
	return c.accountFaults.Since(ctx, source, since, func(ctx context.Context) (string, error) {
		return sameDatabase(ctx, source, c.sources[source], c.outboxes[source])
	})
}

// sameDatabase returns a fault if the outbox account does not use the database whose rows are cached.
func sameDatabase(ctx context.Context, name string, source, outbox fingerprinted) (fault string, err error) {
	rows, err := source.Fingerprint(ctx)
	if err != nil {
		return "", err
	}
	changes, err := outbox.Fingerprint(ctx)
	if err != nil || rows == changes {
		return "", err
	}
	return fmt.Sprintf("sources.%s.dsn and sources.%[1]s.outbox.dsn lead to different servers or databases", name), nil
}

// storageReading is the storage of a source, with the time before it was read.
type storageReading struct {
	mysql.Storage
	began time.Time

	// outboxIDs has the digests of the ids that the outbox table has had since it may last have lost rows. OPTIMIZE TABLE adds one.
	outboxIDs []string
}

// storageOf returns a reading that was begun after a moment.
func (c *TableChecks) storageOf(ctx context.Context, source string, since time.Time) (mysql.Storage, error) {
	return c.storages.Since(ctx, source, since, func(ctx context.Context) (mysql.Storage, error) { return c.readStorage(ctx, source) })
}

// readStorage makes a reading, and notes whether the outbox table has kept its rows since the one before.
func (c *TableChecks) readStorage(ctx context.Context, source string) (_ mysql.Storage, err error) {
	last := storageReading{began: time.Now()}
	if last.Storage, err = c.outboxes[source].Storage(ctx); err != nil {
		return last.Storage, err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if former := c.storage[source]; last.began.After(former.began) {
		switch id := digest(last.Of(outboxTable)); {
		case former.Server == last.Server && former.Of(outboxTable) == last.Of(outboxTable):
			last.outboxIDs = former.outboxIDs
		case last.KeepsOutboxOf(former.Storage):
			last.outboxIDs = append(former.outboxIDs, id)
		default:
			last.outboxIDs = []string{id}
		}
		c.storage[source] = last
	}
	return last.Storage, nil
}

// keptOutbox reports whether the outbox table of a source has certainly kept its rows between two of its ids.
func (c *TableChecks) keptOutbox(source, former, present string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	ids := c.storage[source].outboxIDs
	return slices.Contains(ids, former) && slices.Contains(ids, present)
}

// conclude logs what follows from an observation. Changes were missed while the triggers were wrong, so a mapping needs
// reconciliation when they are lost, and again when they are back.
func (c *TableChecks) conclude(ctx context.Context, record fsm.Mapping, before sighting, way observe.Way, found origin) error {
	if way.Fault != "" && way.Fault != before.Fault {
		c.logger.Warn("changes of a cache's table are missed", "mapping", record.Name, "reason", way.Fault, "next", way.Next)
	} else if way.Doubt != "" && way.Doubt != before.Doubt {
		c.logger.Info("missed changes of a cache's table would go unnoticed", "mapping", record.Name, "reason", way.Doubt, "next", way.Next)
	}

	was := parseOrigin(record.Origin)
	was.outbox = record.OutboxID

	// A reading can lack a table that is being truncated, and the next one must still be compared with the former id.
	if was.server == found.server && was.table != wrong {
		found.table = cmp.Or(found.table, was.table)
		found.outbox = cmp.Or(found.outbox, was.outbox)
	}

	command := observe.Origin(record.Name, found.String())
	differs := func(a, b string) bool { return a != "" && b != "" && a != b && was.server == found.server } // failovers are judged elsewhere
	switch {
	case found == was || found == origin{}:
		return nil
	case found.misses() && record.Origin == "" && record.Compared == nil && mapping.SpecOf(record.Spec).Way != "":
		return nil // its triggers are being created, and a fill follows
	case found.misses():
		command.Need = fsm.CauseDescribed.With(way.Fault)
	case was.misses():
		c.logger.Info("the triggers of a cache are complete again", "mapping", record.Name)
		command.Need = fsm.CauseWrongTriggers.Cause()
	case differs(was.triggers, found.triggers):
		command.Need = "its triggers were created anew, as by a restore"
	case differs(was.table, found.table) && mapping.SpecOf(record.Spec).Mode == mapping.Invalidate: // its repair empties the cache, which an ALTER TABLE must not cause
		command = observe.GapWithDeletions(record.Name, "its table was truncated, restored or rebuilt")
		command.Origin = found.String()
	case differs(was.table, found.table):
		command.Need = "its table was truncated, restored or rebuilt"
	case differs(was.outbox, found.outbox) && !c.keptOutbox(record.Source, was.outbox, found.outbox):
		command.Need = "the table quiesce_outbox was truncated, restored or rebuilt, and may have lost changes"
	}

	command = command.WithNeed(command.Need.AsNeed())
	if found.outbox != was.outbox {
		command.OutboxID = &found.outbox
	}
	_, err := c.log.Propose(ctx, fsm.Op{Command: command})
	return err
}

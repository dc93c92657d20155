package catalog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/replica"
	"github.com/quiescehq/quiesce/internal/text"
)

const (
	tablesCheckedEvery  = time.Minute
	tablesCheckedAgain  = 5 * time.Second // while a mapping does not fit its table, which may be changed back
	tablesCheckedWithin = 5 * time.Second
	tableCheckedLately  = time.Second // invalid keys cause at most one check in this time
)

// checkedTable has the methods of a source that the checks use. [mysql.Source] implements it.
type checkedTable interface {
	Columns(ctx context.Context, table string) ([]mapping.Column, error)
}

// checkedTriggers has the methods of the outbox account that the checks use. [mysql.OutboxSource] implements it.
type checkedTriggers interface {
	Triggers(ctx context.Context, mapping, table string) (mysql.TriggerState, error)
}

// TableChecks compares mappings with their tables: every minute as a task of the leader, and when a delivery, a
// reconciliation or a key does not fit its mapping. It adds a harmless change to the mapping's record. Any other change
// stops the mapping, and the record then says what to do. It also checks that the triggers still exist.
type TableChecks struct {
	sources  map[string]checkedTable
	outboxes map[string]checkedTriggers
	log      Log
	logger   *slog.Logger
	stopped  chan struct{} // receives when a mapping no longer fits its table

	mu       sync.Mutex
	looked   map[string]time.Time // time of the last check, by mapping
	checked  map[string]time.Time // see Way.Checked
	triggers map[string]string    // by mapping whose triggers were seen in this term: what is wrong with them, or ""
	unseen   map[string]bool      // sources whose account may not see triggers, which is logged once
}

// Log has the methods of the replicated log that the checks use.
type Log interface {
	Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error)
	View(f func(*fsm.State))
}

// NewTableChecks returns the checks of the tables of the sources.
func NewTableChecks(servers Servers, log Log, logger *slog.Logger) *TableChecks {
	c := &TableChecks{sources: map[string]checkedTable{}, outboxes: map[string]checkedTriggers{}, log: log, logger: logger, stopped: make(chan struct{}, 1),
		looked: map[string]time.Time{}, checked: map[string]time.Time{}, triggers: map[string]string{}, unseen: map[string]bool{}}
	for name, s := range servers.Sources {
		c.sources[name] = s
	}
	for name, s := range servers.Outboxes {
		c.outboxes[name] = s
	}
	return c
}

// Name implements replica.Task.
func (c *TableChecks) Name() string { return "table checks" }

// Run implements replica.Task. It forgets the triggers that were seen in an earlier term.
func (c *TableChecks) Run(ctx context.Context) error {
	c.mu.Lock()
	clear(c.triggers)
	clear(c.checked)
	c.mu.Unlock()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-timer.C:
			timer.Reset(c.Round(ctx))
		case <-c.stopped:
			timer.Reset(tablesCheckedAgain)
		}
	}
}

// Round checks every mapping, and returns the time until the next round.
func (c *TableChecks) Round(ctx context.Context) time.Duration {
	var records []fsm.Mapping
	c.log.View(func(s *fsm.State) {
		s.Mappings("", func(m fsm.Mapping) bool { records = append(records, m); return true })
	})
	wait := tablesCheckedEvery
	for _, record := range records {
		if c.Check(ctx, record.Name); c.Changed(record.Name) != "" {
			wait = tablesCheckedAgain
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.triggers, func(name, _ string) bool {
		return !slices.ContainsFunc(records, func(m fsm.Mapping) bool { return m.Name == name })
	})
	return wait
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
func (c *TableChecks) Changed(name string) string { return c.record(name).Changed }

func (c *TableChecks) record(name string) (record fsm.Mapping) {
	c.log.View(func(s *fsm.State) { record, _ = s.Mapping(name) })
	return record
}

// follow applies a change of a mapping's table, if there is one, and logs it. If the source does not answer, nothing
// changes.
func (c *TableChecks) follow(ctx context.Context, record fsm.Mapping) (now fsm.Mapping, moved bool) {
	c.mu.Lock()
	c.looked[record.Name] = time.Now()
	c.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, tablesCheckedWithin)
	defer cancel()
	found, err := c.compare(ctx, record)
	if err != nil || found == nil {
		return record, false
	}
	results, err := c.log.Propose(ctx, fsm.Op{Command: *found})
	if errors.Is(err, replica.ErrNotLeader) {
		return record, false // the leader checks by itself
	}
	if err != nil || results[0].Refused() && results[0].Code != fsm.CodeVersionMismatch {
		c.logger.Warn("could not record a change of a mapped table, retrying", "mapping", record.Name, "error", err)
		return record, false
	}
	now = c.record(record.Name)
	switch {
	case now.Changed != "" && now.Changed != record.Changed:
		c.logger.Warn("a mapping does not match its table any more; its events wait", "mapping", record.Name, "reason", now.Changed)
		select {
		case c.stopped <- struct{}{}:
		default:
		}
	case record.Changed != "" && now.Changed == "":
		c.logger.Info("a mapping matches its table again", "mapping", record.Name)
	case now.Index != record.Index:
		c.logger.Info("a mapped table has changed; the mapping still works", "mapping", record.Name, "needs_reconciliation", found.Need)
	}
	return now, now.Index != record.Index
}

// compare returns the changes of a mapping's table, or nil if the record is up to date.
func (c *TableChecks) compare(ctx context.Context, record fsm.Mapping) (*fsm.ObserveTable, error) {
	source := c.sources[record.Source]
	if source == nil {
		return nil, nil
	}
	var spec mapping.Spec
	var was []mapping.Column
	if err := errors.Join(json.Unmarshal(record.Spec, &spec), json.Unmarshal(record.Columns, &was)); err != nil {
		return nil, err // written by another version
	}
	is, err := source.Columns(ctx, record.Table)
	followed := mapping.Followed{Columns: was, Changed: spec.TableGone()}
	switch {
	case err == nil:
		followed = spec.Follow(was, is)
	case !errors.Is(err, mysql.ErrTableChanged):
		return nil, err
	}
	columns, err := json.Marshal(followed.Columns)
	if err != nil {
		return nil, err
	}
	if string(columns) == string(record.Columns) && followed.Changed == record.Changed {
		return nil, nil
	}
	found := &fsm.ObserveTable{Mapping: record.Name, Index: record.Index, Columns: columns, Changed: text.Clip(followed.Changed, fsm.ErrorBytesMax)}
	if found.Need = found.Changed; found.Changed == "" && followed.Need != "" {
		found.Need = text.Clip("the table changed: "+followed.Need, fsm.ErrorBytesMax)
	}
	return found, nil
}

// checkTriggers checks that a mapping's triggers exist. Changes without triggers were not reported. So the mapping
// needs reconciliation when they are lost, and again when they are back.
func (c *TableChecks) checkTriggers(ctx context.Context, record fsm.Mapping) {
	wrong, used := c.lostTriggers(ctx, record)
	if !used {
		return
	}
	c.mu.Lock()
	before, known := c.triggers[record.Name]
	c.triggers[record.Name] = wrong
	c.mu.Unlock()
	switch {
	case wrong == before:
		return
	case wrong != "":
		c.logger.Warn("triggers of a mapping are missing or outdated", "mapping", record.Name, "reason", wrong)
	case known:
		c.logger.Info("the triggers of a mapping are complete again", "mapping", record.Name)
		wrong = "its triggers were not in their place for a time"
	}
	if _, err := c.log.Propose(ctx, fsm.Op{Command: fsm.ObserveTable{Mapping: record.Name, Need: text.Clip(wrong, fsm.ErrorBytesMax)}}); err != nil {
		c.logger.Warn("could not record that a mapping needs reconciliation", "mapping", record.Name, "error", err)
	}
}

// lostTriggers returns what is wrong with the triggers of a mapping. used is false if there are none and none were seen
// before, because the mapping's events then arrive in another way.
func (c *TableChecks) lostTriggers(ctx context.Context, record fsm.Mapping) (wrong string, used bool) {
	source := c.outboxes[record.Source]
	if source == nil {
		return "", false
	}
	ctx, cancel := context.WithTimeout(ctx, tablesCheckedWithin)
	defer cancel()
	found, err := source.Triggers(ctx, record.Name, record.Table)
	if err != nil {
		return "", false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if found.Unseen {
		if !c.unseen[record.Source] {
			c.unseen[record.Source] = true
			c.logger.Info("the outbox account cannot see triggers, so lost ones go unnoticed: GRANT TRIGGER on the mapped tables", "source", record.Source)
		}
		return "", false
	}
	_, known := c.triggers[record.Name]
	if found.InPlace == 0 && found.Elsewhere == "" && !known {
		return "", false
	}
	if wrong = found.String(); wrong != "" {
		wrong += fmt.Sprintf("; create them again: quiesce source triggers %s --apply", record.Name)
	}
	return wrong, true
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
	if now, _ := c.follow(ctx, record); now.Changed != "" {
		out = append(out, mysql.Finding{Level: mysql.LevelWarning, Field: "table", Reason: now.Changed})
	}
	if wrong, _ := c.lostTriggers(ctx, record); wrong != "" {
		out = append(out, mysql.Finding{Level: mysql.LevelWarning, Field: "table", Reason: wrong})
	}
	return out
}

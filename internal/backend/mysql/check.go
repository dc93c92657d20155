package mysql

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Level is the severity of a finding.
type Level string

const (
	LevelError   Level = "error" // the mapping is refused
	LevelWarning Level = "warning"
	LevelNote    Level = "note"
)

// Finding is one result of a check. Field is a path in the specification, or empty.
type Finding struct {
	Level   Level
	Field   string
	Reason  string
	Example string // the part of Reason that comes from a row
}

// Inspection is the result of checking a specification on its source.
type Inspection struct {
	Server   Identity
	Columns  []mapping.Column // part of the mapping record: [mapping.Compile] needs them when the source is not available
	Mapping  *mapping.Mapping // nil if the specification does not compile
	Findings []Finding
	Explain  string       // how the server reads a batch of keys
	Sample   *mapping.Row // nil if the table is empty

	PartialRevokes bool // see [Source.PartialRevokes]

	Shards []string // the names of a sharded mapping's tables
}

func (i *Inspection) add(level Level, field, format string, args ...any) {
	i.Findings = append(i.Findings, Finding{Level: level, Field: field, Reason: fmt.Sprintf(format, args...)})
}

// addFaults adds the faults that package mapping found.
func (i *Inspection) addFaults(err *mapping.InvalidError) {
	for _, f := range err.Faults {
		i.add(LevelError, f.Field, "%s", f.Reason)
	}
}

// Fault returns the errors among the findings as one [*mapping.InvalidError], or nil.
func (i *Inspection) Fault() error {
	var invalid mapping.InvalidError
	for _, f := range i.Findings {
		if f.Level == LevelError {
			invalid.Faults = append(invalid.Faults, mapping.Fault{Field: f.Field, Reason: f.Reason})
		}
	}
	if len(invalid.Faults) == 0 {
		return nil
	}
	return &invalid
}

// Checked is the result of [Source.Check].
type Checked struct {
	Server  Identity
	Columns []mapping.Column
	Sample  *mapping.Row // nil if the table is empty
}

// Check tests a specification: the table exists, the specification compiles, and the account may read the columns on a
// primary. If the specification does not fit, the error is a [*mapping.InvalidError].
func (s *Source) Check(ctx context.Context, spec mapping.Spec) (Checked, error) {
	found, err := s.Inspect(ctx, spec)
	if err == nil {
		err = found.Fault()
	}
	if err != nil {
		return Checked{}, err
	}
	return Checked{Server: found.Server, Columns: found.Columns, Sample: found.Sample}, nil
}

// Inspect checks a specification in detail. Faults of the specification are findings. The error is for a server that
// does not answer, an account that may not read, and a table that does not exist.
func (s *Source) Inspect(ctx context.Context, spec mapping.Spec) (*Inspection, error) {
	s = s.In(spec.Database)
	found := &Inspection{}
	if err, ok := spec.Validate().(*mapping.InvalidError); ok {
		found.addFaults(err)
		return found, nil
	}
	server, err := s.batches.servers.ForRequest(ctx, s.database, s.inspectServer)
	if err != nil {
		return nil, err
	}
	found.Server, found.PartialRevokes = server.Server, server.PartialRevokes
	tables := s.ForRequest()
	if found.Columns, err = tables.ColumnsOf(ctx, spec); err != nil {
		return nil, err
	}
	for _, look := range []func(context.Context, mapping.Spec, *Inspection) error{tables.inspectTable, tables.inspectIndexes, tables.inspectColumns, tables.inspectForeignKeys} {
		if err := look(ctx, spec, found); err != nil {
			return nil, err
		}
	}
	found.Findings = append(found.Findings, server.Findings...)
	m, err := mapping.Compile(spec, 0, found.Columns)
	if invalid, ok := err.(*mapping.InvalidError); ok {
		found.addFaults(invalid)
		return found, nil
	}
	found.Mapping = m
	inspectKeys(m, found)
	if spec.Sharded { // its rows are read by package shard
		return found, nil
	}
	if err := s.inspectParents(ctx, m, found); err != nil {
		return found, err
	}
	if err := s.inspectLists(ctx, m, found); err != nil || len(m.Lists()) > 0 && found.Fault() != nil { // a trial might read whole tables
		return found, err
	}
	return found, s.tryOut(ctx, m, found)
}

// inspectKeys reports templates that are hardly meant, and key columns whose values the binary log cannot name.
func inspectKeys(m *mapping.Mapping, found *Inspection) {
	for _, doubt := range m.Spec().Doubts() {
		found.add(LevelWarning, doubt.Field, "%s", doubt.Reason)
	}
	for _, fault := range m.Uncomparable() {
		found.add(LevelError, fault.Field, "%s", fault.Reason)
	}
	for _, c := range m.KeyColumns() {
		if m.Spec().Way == mapping.WayBinlog && c.MembersUncertain() {
			found.add(LevelError, "way", "the binary log has only the numbers of the members of key column %q, and the server shows "+
				"a question mark in their names, which may stand for an emoji: use way trigger", c.Name)
		}
	}
}

// tryOut reads one row in the order of the table and by its key, as reconciliations and deliveries will.
func (s *Source) tryOut(ctx context.Context, m *mapping.Mapping, found *Inspection) error {
	sample, err := s.ReadChunk(ctx, m, nil, 1)
	if err != nil || len(sample) == 0 {
		return err
	}
	row := &sample[0]
	found.Sample = row
	if row.Key == nil {
		found.warnOfFirstRow("key_columns", "names no key", cmp.Or(row.NoKey, "a key column is NULL"))
		return nil
	}
	if _, err := m.Render(row.Key, row, 0); err != nil {
		found.warnOfFirstRow("columns", "cannot be rendered", err.Error())
	}
	if !m.NeedsRow() || m.IsGroup() {
		return nil
	}
	return s.explain(ctx, m, row.Key, found)
}

// explain checks how the server reads rows by key. Without an index, it would scan the whole table for each batch.
func (s *Source) explain(ctx context.Context, m *mapping.Mapping, tuple []string, found *Inspection) error {
	plan, err := s.plan(ctx, selectRows(m, nil, [][]string{tuple}))
	if err != nil {
		return err
	}
	for _, step := range plan {
		if step.table != "t" {
			continue
		}
		found.Explain = fmt.Sprintf("type=%s key=%s rows=%d", step.access, step.key, step.rows)
		if step.possibleKeys == "" && (step.access == "ALL" || step.access == "index") {
			found.add(LevelWarning, "key_columns", "the server reads the whole table to find a key (%s): an index that begins with the key columns is missing", found.Explain)
		}
	}
	return nil
}

func (s *Source) inspectTable(ctx context.Context, spec mapping.Spec, found *Inspection) error {
	for _, l := range spec.Lists() {
		if l.Table != spec.Table {
			if err := s.inspectTable(ctx, l.Spec, found); err != nil {
				return err
			}
		}
	}
	return s.describeTable(ctx, selectTable, []any{s.database, spec.Table}, func(cell map[string]string) {
		switch {
		case cell["type"] != "BASE TABLE":
			found.add(LevelError, "table", "%q is no table but a %s", spec.Table, strings.ToLower(cell["type"]))
		case !strings.EqualFold(cell["engine"], "InnoDB"):
			found.add(LevelError, "table", "%q is of engine %s; only InnoDB commits, so that an event can come after its change is seen", spec.Table, cell["engine"])
		}
	})
}

// inspectIndexes reports a key that several rows may have, if the mapping writes or compares its values.
func (s *Source) inspectIndexes(ctx context.Context, spec mapping.Spec, found *Inspection) error {
	for i, keys := range spec.ComparedColumns() {
		unique, err := s.identifies(ctx, spec, keys)
		if err != nil {
			return err
		}
		if !unique {
			found.add(LevelError, "compare", "several rows can share a key %s, so its value cannot be compared with one row", spec.Compare[i])
		}
	}
	keys := spec.KeyColumns
	if spec.Mode == mapping.Invalidate || spec.Group != nil || len(keys) == 0 {
		return nil
	}
	unique, err := s.identifies(ctx, spec, keys)
	if err == nil && !unique {
		found.add(LevelError, "key_columns", "%s: the table has no unique index within these columns, so that several rows could have one key; a group and mode invalidate need none", strings.Join(keys, ", "))
	}
	return err
}

func (i *Inspection) warnOfFirstRow(field, fault, why string) {
	i.Findings = append(i.Findings, Finding{Level: LevelWarning, Field: field, Reason: "the table's first row " + fault + ": " + why, Example: why})
}

// identifies reports whether the table has a unique index within some columns.
func (s *Source) identifies(ctx context.Context, spec mapping.Spec, keys []string) (bool, error) {
	if slices.Equal(keys, spec.PrimaryKey) {
		return true, nil
	}
	within := map[string]bool{}
	err := s.describeTable(ctx, "SELECT INDEX_NAME AS name, COLUMN_NAME AS part FROM information_schema.STATISTICS WHERE TABLE_SCHEMA = ? AND TABLE_NAME = ? AND NON_UNIQUE = 0", []any{s.database, spec.Table},
		func(cell map[string]string) {
			fits, seen := within[cell["name"]]
			within[cell["name"]] = (fits || !seen) && slices.Contains(keys, cell["part"])
		})
	return slices.Contains(slices.Collect(maps.Values(within)), true), err
}

func (s *Source) inspectColumns(ctx context.Context, spec mapping.Spec, found *Inspection) error {
	byName := map[string]int{}
	for i, c := range spec.Columns {
		byName[c.Name] = i
	}
	for _, c := range found.Columns {
		i, used := byName[c.Name]
		if !used || c.Table != "" || spec.Mode == mapping.Invalidate {
			continue
		}
		field := fmt.Sprintf("columns[%d]", i)
		switch {
		case c.Kind == mapping.KindInteger && c.Bits == 64 && spec.Encoding == mapping.JSON && !spec.Columns[i].String:
			found.add(LevelNote, field, "%q is a number of 64 bits: readers whose numbers are doubles lose digits beyond 2^53; \"string\": true keeps them", c.Name)
		case c.Kind == mapping.KindFloat || c.Kind == mapping.KindDouble:
			found.add(LevelNote, field, "%q is printed by the server, and another version of it may print other digits", c.Name)
		case c.Base() == "timestamp":
			found.add(LevelNote, field, "%q is rendered in UTC", c.Name)
		case c.Base() == "longtext" && c.Kind == mapping.KindText && found.Server.Flavour == flavourMariaDB && spec.Encoding == mapping.JSON:
			found.add(LevelNote, field, "%q is rendered as a string: if it is meant to be JSON, it lacks the check json_valid(%s)", c.Name, c.Name)
		}
	}
	return s.describeTable(ctx, selectColumns, []any{s.database, spec.Table},
		func(cell map[string]string) {
			isGenerated := strings.Contains(cell["extra"], "GENERATED") && !strings.Contains(cell["extra"], "DEFAULT_GENERATED")
			if i, used := byName[cell["name"]]; used && isGenerated {
				found.add(LevelNote, fmt.Sprintf("columns[%d]", i), "%q is a generated column: it changes with what it is made of", cell["name"])
			}
		})
}

// inspectForeignKeys reports foreign keys that change rows without a statement on the table, because no trigger runs
// for such changes.
func (s *Source) inspectForeignKeys(ctx context.Context, spec mapping.Spec, found *Inspection) error {
	if spec.Way == mapping.WayTrigger || spec.Way == mapping.WayBinlog {
		return nil // the leader follows them
	}
	return s.describeTable(ctx, `SELECT CONSTRAINT_NAME AS name, REFERENCED_TABLE_NAME AS parent, UPDATE_RULE AS upd, DELETE_RULE AS del FROM information_schema.REFERENTIAL_CONSTRAINTS
		WHERE CONSTRAINT_SCHEMA = ? AND TABLE_NAME = ?`, []any{s.database, spec.Table}, func(cell map[string]string) {
		for _, rule := range []string{cell["upd"], cell["del"]} {
			if rule == "CASCADE" || rule == "SET NULL" {
				found.add(LevelWarning, "table", "foreign key %s changes rows when %s changes (%s), and no trigger on this table runs for it: the application, the triggers of quiesce source triggers or a reconciliation have to tell", cell["name"], cell["parent"], rule)
				return
			}
		}
	})
}

// readPrivileges are the privileges of an account that only reads, and may end transactions.
var readPrivileges = []string{"SELECT", "USAGE", "SHOW VIEW", "PROCESS", "SHOW DATABASES", "REPLICATION CLIENT", "BINLOG MONITOR", "SLAVE MONITOR",
	"REFERENCES", "REPLICATION SLAVE", PrivilegeKill, "CONNECTION_ADMIN"}

// inspectServer returns the part of an inspection that is the same for all tables.
func (s *Source) inspectServer(ctx context.Context) (*Inspection, error) {
	identity, err := s.Identity(ctx)
	if err != nil {
		return nil, err
	}
	found := &Inspection{Server: identity}
	return found, s.inspectAccount(ctx, found)
}

func (s *Source) inspectAccount(ctx context.Context, found *Inspection) error {
	if found.Server.ReadOnly && !s.anyServer {
		found.add(LevelError, "source", "the server is read-only: a source is the primary")
	}
	if err := s.inspectUpstream(ctx, found); err != nil {
		return err
	}
	more, relays := map[string]bool{}, false
	err := s.each(ctx, "SHOW GRANTS", nil, func(cell map[string]string) {
		for _, grant := range cell {
			privileges, scope, ok := strings.Cut(strings.TrimPrefix(grant, "GRANT "), " ON ")
			relays = relays || strings.Contains(scope, ".`quiesce_outbox`")
			if !ok || strings.Contains(scope, ".`quiesce_") {
				continue // a role, or one of Quiesce's own tables
			}
			for _, p := range strings.Split(privileges, ",") {
				p, _, _ = strings.Cut(strings.TrimSpace(p), " (") // of columns, whose names may contain anything
				if p == strings.ToUpper(p) && !strings.Contains(p, "`") && !slices.Contains(readPrivileges, p) {
					more[p] = true
				}
			}
		}
	})
	if err != nil {
		return err
	}
	found.PartialRevokes, err = s.PartialRevokes(ctx)
	if err != nil {
		return err
	}
	if relays { // it is the outbox account too, which must see triggers
		delete(more, "TRIGGER")
	}
	if len(more) > 0 {
		names := make([]string, 0, len(more))
		for p := range more {
			names = append(names, p)
		}
		slices.Sort(names)
		found.add(LevelWarning, "source", "the account may do more than read (%s): a lasting node should have an account of its own, as quiesce-node init creates it", text.Clip(strings.Join(names, ", "), findingTextMax))
	}
	return s.each(ctx, "SELECT @@log_bin AS log_bin", nil, func(cell map[string]string) {
		if cell["log_bin"] == "0" {
			found.add(LevelNote, "source", "the server keeps no binary log: commits that are lost in a failover cannot be detected")
		}
	})
}

// inspectUpstream warns of a writable replica, which passes for a primary.
func (s *Source) inspectUpstream(ctx context.Context, found *Inspection) error {
	if found.Server.ReadOnly || s.anyServer || s.primary {
		return nil
	}
	u, err := s.Upstream(ctx)
	advice := PrimaryAdvice(s.name) + ", and otherwise give the source the address of the server that it writes to"
	others := u.without(u.isPeer)
	switch {
	case others.Active():
		found.add(LevelWarning, "source", "the server is a replica (it has a %s), so the cache lags as it does, and triggers do not see "+
			"replicated rows; %s", others.Name(), advice)
	case len(others.channels) > 0:
		found.add(LevelWarning, "source", "the server has a %s that has stopped; %s", others.Name(), advice)
	case len(u.channels) > 0:
		found.add(LevelWarning, "source", "the server and %s replicate from each other, and Quiesce takes this one for the primary; %s",
			strings.Join(u.Addresses(), " and "), advice)
	}
	return err
}

const findingTextMax = 200

const inspectRowsMax = 10_000

// each calls take with each row of a short result, by column name in lower case. NULL is "".
func (s *Source) each(ctx context.Context, statement string, args []any, take func(cell map[string]string)) error {
	if strings.Contains(statement, "information_schema.") {
		return s.describe(ctx, statement, args, take)
	}
	return s.eachVia(ctx, s.pool, statement, args, take)
}

func (s *Source) eachVia(ctx context.Context, via querier, statement string, args []any, take func(cell map[string]string)) error {
	bounded, cancel := context.WithTimeout(ctx, s.queryTimeout)
	defer cancel()
	rows, err := via.QueryContext(bounded, statement, args...)
	if err != nil {
		return s.wrap(ctx, err)
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		return s.wrap(ctx, err)
	}
	cells, dest := make([]*string, len(names)), make([]any, len(names))
	for i := range cells {
		dest[i] = &cells[i]
	}
	for n := 0; n < inspectRowsMax && rows.Next(); n++ {
		if err := rows.Scan(dest...); err != nil {
			return s.wrap(ctx, err)
		}
		row := make(map[string]string, len(names))
		for i, name := range names {
			row[strings.ToLower(name)] = ""
			if cells[i] != nil {
				row[strings.ToLower(name)] = *cells[i]
			}
		}
		take(row)
	}
	return s.wrap(ctx, rows.Err())
}

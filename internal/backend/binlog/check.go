package binlog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"uuid"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// findings collects the results of a check.
type findings []mysql.Finding

func (f *findings) add(level mysql.Level, field, format string, args ...any) {
	*f = append(*f, mysql.Finding{Level: level, Field: field, Reason: fmt.Sprintf(format, args...)})
}

// failed adds an error, and reports whether there was one.
func (f *findings) failed(err error) bool {
	if unfit, ok := errors.AsType[*UnfitError](err); ok {
		f.add(mysql.LevelError, "source", "%v", unfit)
	} else if err != nil {
		f.add(mysql.LevelError, "source", "the binlog account cannot be used: %s", Reason(err))
	}
	return err != nil
}

// Reason returns the class of an error for users. It never has a driver's text, which may name accounts and addresses.
func Reason(err error) string {
	if failure := address.FailureOf(err); failure != nil {
		return failure.Text
	}
	for _, known := range []error{errInvisible, errOtherServer, mysql.ErrLocked, mysql.ErrTooSlow, mysql.ErrAccountLimit,
		mysql.ErrUnreachable, mysql.ErrDenied, mysql.ErrNotPrimary, ErrLost} {
		if errors.Is(err, known) {
			return known.Error()
		}
	}
	if errors.Is(err, mysql.ErrTableChanged) {
		return "the database of its dsn does not exist"
	}
	return "the server refuses a request"
}

// Check returns what prevents or hampers the capture of a mapping, each with its remedy. With the zero Spec, it checks only
// the server and the account. On MySQL without GTIDs it commits a row of the marker table.
func (s *Server) Check(ctx context.Context, spec mapping.Spec) []mysql.Finding {
	server, err := s.checks.ForRequest(ctx, "", func(ctx context.Context) (serverCheck, error) { return s.checkServer(ctx), nil })
	out := slices.Clone(server.findings)
	if out.failed(err) {
		return out
	}

	if v := server.settings; v != nil {
		v.checkFormat(&out, spec)
		if spec.Table != "" {
			out.failed(s.checkTables(ctx, v, server.head, &out, spec))
		}
	}
	s.checkFailed.Store(slices.ContainsFunc(out, func(f mysql.Finding) bool { return f.Level == mysql.LevelError }))
	return out
}

// serverCheck is the part of a check that is the same for all mappings.
type serverCheck struct {
	findings findings
	settings settings // nil if it is of no use to check any table
	head     Head
}

func (s *Server) checkServer(ctx context.Context) serverCheck {
	// Open sessions do not notice a change of rights. Those that are in use are replaced only after a check that has failed,
	// because every statement then needs a new connection for a moment, and a file has hundreds of caches to check.
	if s.checkFailed.Load() {
		s.account.Reconnect()
	} else {
		s.account.CloseIdle()
	}
	s.rds.Store(nil) // a remedy counts at once

	var out findings
	v, err := s.settings(ctx)
	if errors.Is(err, mysql.ErrDenied) {
		partialRevokes, _ := s.source.PartialRevokes(ctx) // otherwise the server's default is the best advice
		statements := slices.DeleteFunc(Setup(s.source.Database(), partialRevokes), func(s string) bool { return strings.HasPrefix(s, "--") })
		cause := "correct its dsn"
		if failure := address.FailureOf(err); failure != nil {
			cause = failure.Text
		}
		out.add(mysql.LevelError, "source", "the server refuses the binlog account: %s. If it does not exist, create it: %s",
			cause, strings.Join(statements, "; "))
		return serverCheck{findings: out}
	}
	if out.failed(err) {
		return serverCheck{findings: out}
	}

	for _, fault := range v.faults() {
		out.failed(fault)
	}
	if v["log_bin"] != "ON" {
		return serverCheck{findings: out}
	}

	h, err := s.head(ctx, v)
	if !out.failed(err) {
		out.failed(s.sameServer(ctx, h))
		out.failed(s.tryStream(ctx, h))
		v.checkRetention(&out, s.accountName(ctx))
	}

	if v.kind() == kindFile {
		out.failed(s.checkMarker(ctx))
	}
	return serverCheck{findings: out, settings: v, head: h}
}

// tryStream connects as a reader of its own, because the server would end another one with the same id.
func (s *Server) tryStream(ctx context.Context, h Head) error {
	d, err := s.connect(ctx, &link{}, h, h.position, rand.Uint32()|1<<31, uuid.New().String())
	if err == nil {
		d.close()
	}
	return err
}

func (v settings) checkFormat(out *findings, spec mapping.Spec) {
	outside := len(spec.Embed) > 0 || slices.ContainsFunc(spec.TableKeyColumns(), func(c string) bool { return !slices.Contains(spec.PrimaryKey, c) })
	if outside && v["binlog_row_image"] == "MINIMAL" {
		out.add(mysql.LevelError, "key_columns", "binlog_row_image is MINIMAL, so the log lacks key columns outside the primary key: %s", v.set("binlog_row_image", "FULL"))
	}
	if metadata, known := v["binlog_row_metadata"]; known && metadata != "FULL" {
		out.add(mysql.LevelNote, "source", "the binary log has no names of columns, so keys that are read long after an ALTER TABLE depend on its reconciliation: %s", v.set("binlog_row_metadata", "FULL"))
	}
}

// checkTables checks each table of a mapping's values, and those from which changes may cascade into them.
func (s *Server) checkTables(ctx context.Context, v settings, h Head, out *findings, spec mapping.Spec) error {
	p := plan{server: s, settings: v, tables: map[tableName]*watched{}}
	for _, table := range slices.Compact(slices.Sorted(slices.Values(spec.Tables()))) {
		name := mapping.TableName{Database: spec.Database, Table: table}
		t, err := p.add(ctx, "", name)
		if err != nil {
			return err
		}

		if spec.Database != "" && !h.logs(t.name.database) {
			out.add(mysql.LevelError, "database", "the server leaves database %s out of its binary log: %s", t.name.database, MendFilter)
			return nil
		}
		if len(t.columns) == 0 {
			out.add(mysql.LevelError, "table", "the binlog account does not see table %s: %s",
				name, describeGrant(s.databaseOf(name), v["partial_revokes"] == "ON", s.accountName(ctx)))
		} else {
			t.check(out, table, spec.Mode != mapping.Invalidate)
		}
	}

	p.checkReferred(out, spec)
	if err := p.track(ctx); err != nil {
		return err
	}

	var obstacles []string
	for _, t := range p.sorted() {
		if !h.logs(t.name.database) {
			out.add(mysql.LevelError, "table", "%s: %s", UnloggedParent(t.name.database+"."+t.name.table), MendFilter)
		}
		obstacles = append(obstacles, t.cascadeObstacles(v)...)
	}

	if slices.Sort(obstacles); len(obstacles) > 0 {
		out.add(mysql.LevelWarning, "table", "this server does not log the rows that foreign keys change, "+
			"and they cannot be looked up because %s. "+
			"So a change that may cascade causes a reconciliation of the whole table, and frequent ones are put off",
			strings.Join(slices.Compact(obstacles), ", and "))
	}
	return nil
}

// UnloggedParent returns the fault for [Dependencies.Unlogged].
func UnloggedParent(table string) string {
	return "changes may cascade from table " + table + ", and the server leaves its database out of the binary log"
}

// check adds what prevents reading the rows of a table. name is as the mapping spells it.
func (t *watched) check(out *findings, name string, needsKey bool) {
	keyed := false
	for _, column := range slices.Sorted(maps.Keys(t.columns)) {
		c := t.columns[column]
		keyed = keyed || c.KeyPart > 0
		if plain, undecodable := c.undecodable(); undecodable {
			out.add(mysql.LevelError, "table", "column %s has type %s, which cannot be read from the binary log: "+
				"ALTER TABLE %s MODIFY %s %s, with its other attributes",
				c.Name, c.Type, mysql.Quote(name), mysql.Quote(c.Name), plain)
		}
	}

	if needsKey && !keyed {
		out.add(mysql.LevelError, "table", "%s has no primary key: ALTER TABLE %s ADD PRIMARY KEY (its columns)", name, mysql.Quote(name))
	}
}

// undecodable reports whether rows with this column cannot be split into their fields. plain is a type that would do.
func (c column) undecodable() (plain string, undecodable bool) {
	plain, remark, _ := strings.Cut(c.Type, " /*")
	return plain, strings.Contains(remark, "COMPRESSED") || strings.Contains(remark, "mariadb-5.3")
}

// cascadeObstacles returns why cascades from or through a table cannot be followed.
func (t *watched) cascadeObstacles(v settings) (all []string) {
	if len(t.tracked) == 0 {
		return nil
	}
	if len(t.columns) == 0 {
		return []string{"the binlog account does not see table " + t.name.database + "." + t.name.table}
	}

	for name, c := range t.columns {
		_, undecodable := c.undecodable()
		switch tracked := slices.Contains(t.tracked, name); {
		case undecodable, tracked && !c.Printable():
			all = append(all, fmt.Sprintf("column %s.%s has type %s", t.name.table, c.Name, strings.TrimSpace(c.Type+" "+c.Collation)))
		case tracked && c.KeyPart == 0 && v["binlog_row_image"] == "MINIMAL":
			all = append(all, "binlog_row_image is MINIMAL")
		}
	}

	for _, e := range t.children {
		if e.index == "" {
			all = append(all, fmt.Sprintf("table %s has no visible index on %s", e.child.name.table, strings.Join(e.columns, ", ")))
		}
	}
	return all
}

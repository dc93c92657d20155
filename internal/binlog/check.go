package binlog

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mysql"
)

// retentionMin is how long a log should be kept, so that an outage does not end in a reconciliation.
const retentionMin = 24 * time.Hour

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
	for _, known := range []error{errInvisible, errOtherServer, mysql.ErrLocked, mysql.ErrTooSlow, mysql.ErrUnreachable,
		mysql.ErrDenied, mysql.ErrNotPrimary, ErrLost} {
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
	var out findings
	s.account.Reconnect() // open sessions do not get new rights
	v, err := s.settings(ctx)
	if errors.Is(err, mysql.ErrDenied) {
		statements := slices.DeleteFunc(Setup(s.source.Database()), func(s string) bool { return strings.HasPrefix(s, "--") })
		out.add(mysql.LevelError, "source", "the server refuses the binlog account: correct its dsn, or create it: %s", strings.Join(statements, "; "))
		return out
	}
	if out.failed(err) {
		return out
	}
	for _, fault := range v.faults() {
		out.failed(fault)
	}
	if v["log_bin"] != "ON" {
		return out
	}
	h, err := s.head(ctx, v)
	if !out.failed(err) {
		out.failed(s.sameServer(ctx, h))
		out.failed(s.tryStream(ctx, h))
		if h.Retention > 0 && h.Retention < retentionMin {
			out.add(mysql.LevelWarning, "source", "the server purges its binary log after %v, and a longer outage ends in a reconciliation: %s", h.Retention, v.set("binlog_expire_logs_seconds", "604800"))
		}
	}
	if v.kind() == kindFile {
		out.failed(s.commitMarker(ctx))
	}
	if v.checkFormat(&out, spec); spec.Table != "" {
		out.failed(s.checkTable(ctx, v, &out, spec))
	}
	return out
}

// tryStream connects as a reader of its own, because the server would end another one with the same id.
func (s *Server) tryStream(ctx context.Context, h Head) error {
	d, err := s.connect(ctx, &link{}, h, h.position, rand.Uint32()|1<<31, randomUUID())
	if err == nil {
		d.close()
	}
	return err
}

func (v settings) checkFormat(out *findings, spec mapping.Spec) {
	outside := len(spec.Embed) > 0 || slices.ContainsFunc(spec.KeyColumns, func(c string) bool { return !slices.Contains(spec.PrimaryKey, c) })
	if outside && v["binlog_row_image"] == "MINIMAL" {
		out.add(mysql.LevelError, "key_columns", "binlog_row_image is MINIMAL, so the log lacks key columns outside the primary key: %s", v.set("binlog_row_image", "FULL"))
	}
	if metadata, known := v["binlog_row_metadata"]; known && metadata != "FULL" {
		out.add(mysql.LevelNote, "source", "the binary log has no names of columns, so keys that are read long after an ALTER TABLE depend on its reconciliation: %s", v.set("binlog_row_metadata", "FULL"))
	}
}

func (s *Server) checkTable(ctx context.Context, v settings, out *findings, spec mapping.Spec) error {
	p := plan{server: s, settings: v, tables: map[tableName]*watched{}}
	t, err := p.add(ctx, "", spec.Table)
	if err != nil {
		return err
	}
	if len(t.columns) == 0 {
		out.add(mysql.LevelError, "table", "the binlog account does not see table %s: %s", spec.Table, describeGrant(s.source.Database(), s.accountName(ctx)))
		return nil
	}
	keyed := false
	for _, name := range slices.Sorted(maps.Keys(t.columns)) {
		c := t.columns[name]
		keyed = keyed || c.KeyPart > 0
		if plain, _, odd := strings.Cut(c.Type, " /*"); odd && (strings.Contains(c.Type, "COMPRESSED") || strings.Contains(c.Type, "mariadb-5.3")) {
			out.add(mysql.LevelError, "table", "column %s has type %s, which cannot be read from the binary log: ALTER TABLE %s MODIFY %s %s, with its other attributes", c.Name, c.Type, mysql.Quote(spec.Table), mysql.Quote(c.Name), plain)
		}
	}
	if !keyed {
		out.add(mysql.LevelError, "table", "%s has no primary key: ALTER TABLE %s ADD PRIMARY KEY (its columns)", spec.Table, mysql.Quote(spec.Table))
	}
	var parents []string
	for name, other := range p.tables {
		if len(other.cascades) > 0 {
			parents = append(parents, name.table)
		}
	}
	if slices.Sort(parents); len(parents) > 0 {
		out.add(mysql.LevelWarning, "table", "this server does not log the rows that foreign keys change, so each change that may cascade from %s causes a reconciliation of the whole table; frequent ones are put off. With way trigger these rows follow at once",
			strings.Join(parents, ", "))
	}
	return nil
}

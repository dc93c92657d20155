package catalog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/cache/shard"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const tablesListedBytesMax = 300

// Table describes a table of a source, as the node's account sees it. The name may be DATABASE.TABLE.
func (m Mappings) Table(ctx context.Context, source, name string) (api.Table, error) {
	return m.TableIn(ctx, source, mapping.TableName{Table: name})
}

// TableIn is [Mappings.Table] for a name that is first looked for in a given database.
func (m Mappings) TableIn(ctx context.Context, source string, name mapping.TableName) (api.Table, error) {
	return m.TableFor(ctx, mapping.Spec{Source: source}, name)
}

// TableFor is [Mappings.TableIn] for the sources of a specification. A name with a wildcard is a pattern, unless there is such a table.
func (m Mappings) TableFor(ctx context.Context, spec mapping.Spec, name mapping.TableName) (api.Table, error) {
	located, err := m.locate(ctx, spec.Source, name)
	_, isAbsent := errors.AsType[*mapping.InvalidError](err)
	if isAbsent && name.IsPattern() && m.servers.Sources[spec.Source] != nil {
		return m.describePattern(ctx, spec, name)
	}
	if err != nil {
		return api.Table{}, err
	}
	return m.describe(ctx, spec.Source, located)
}

func (m Mappings) describe(ctx context.Context, source string, name mapping.TableName) (out api.Table, err error) {
	out.Database = name.Database
	out.Name = name.Table
	s := m.servers.Sources[source].In(name.Database).ForRequest()
	if out.View, err = s.IsView(ctx, out.Name); err != nil {
		return out, edgeError(err)
	}

	columns, err := s.Columns(ctx, out.Name)
	if err != nil {
		return out, edgeError(err)
	}
	for _, c := range columns {
		out.Columns = append(out.Columns, api.TableColumn{Name: c.Name, Type: c.Type, Nullable: c.Nullable, Collation: c.Collation, KeyPart: c.KeyPart})
	}

	references, err := s.References(ctx, out.Name)
	if err != nil {
		return out, edgeError(err)
	}
	for _, r := range references {
		out.ForeignKeys = append(out.ForeignKeys, api.ForeignKey(r))
	}

	out.UniqueKeys, err = s.UniqueKeys(ctx, out.Name)
	return out, edgeError(err)
}

// locate returns a name as the server spells it, and without the database if that is the source's own. The name of a table may
// contain a dot itself, so a dot ends the name of a database only if there is no such table.
func (m Mappings) locate(ctx context.Context, source string, name mapping.TableName) (mapping.TableName, error) {
	s := m.servers.Sources[source]
	if s == nil {
		return name, fieldFault("source", "this node's configuration names no source "+source)
	}

	readings := []mapping.TableName{name}
	for at, letter := range name.Table {
		if letter == '.' && at > 0 {
			readings = append(readings, mapping.TableName{Database: name.Table[:at], Table: name.Table[at+1:]})
		}
	}

	var similar []string
	for _, reading := range readings {
		if err := m.checkDatabase(source, reading.Database); err != nil {
			return name, err
		}
		all, err := s.In(reading.Database).ForRequest().Tables(ctx)
		if err != nil {
			return name, edgeError(err)
		}

		if reading.Database == s.Database() {
			reading.Database = ""
		}
		if table, found := spelling(all, reading.Table); found {
			return mapping.TableName{Database: reading.Database, Table: table}, nil
		}
		for _, table := range slices.DeleteFunc(all, isOwnTable) {
			similar = append(similar, mapping.TableName{Database: reading.Database, Table: table}.String())
		}
	}

	slices.SortStableFunc(similar, func(a, b string) int { return sharedPrefix(b, name.String()) - sharedPrefix(a, name.String()) })
	reason := fmt.Sprintf("source %s has no table %q that the nodes may read", source, name)
	if len(similar) > 0 {
		reason += "; it has: " + text.Clip(strings.Join(similar, ", "), tablesListedBytesMax)
	}
	if strings.Contains(name.String(), ".") {
		reason += ". The nodes' accounts need SELECT and REFERENCES on each database whose tables they cache: see docs/sharing.md"
	} else {
		reason += ". For another database than " + s.Database() + ", write DATABASE.TABLE"
	}
	return name, fieldFault("table", reason)
}

// checkDatabase refuses a database that a source must not lead to, even if its account may read it. Rights of tokens name sources,
// so the database of another source can be reached only through that one.
func (m Mappings) checkDatabase(source, database string) error {
	own := m.servers.Sources[source]
	if database == "" || database == own.Database() {
		return nil
	}
	if shard.IsServerDatabase(database) {
		return fieldFault("database", database+" belongs to the server itself, and cannot be cached")
	}
	if owner := shard.Servers(m.servers.Sources).OtherOwner(source, database); owner != "" {
		return fieldFault("database", fmt.Sprintf("%s is the database of source %s: choose that one with --source", database, owner))
	}
	return nil
}

// spelling returns the one of the tables that has a name, or else the only one that differs from it only in case.
func spelling(tables []string, name string) (table string, found bool) {
	if slices.Contains(tables, name) {
		return name, true
	}
	alike := slices.DeleteFunc(slices.Clone(tables), func(table string) bool { return !strings.EqualFold(table, name) })
	if len(alike) != 1 {
		return "", false
	}
	return alike[0], true
}

// ServerZone returns the time zone of a source's server, or "" for UTC.
func (m Mappings) ServerZone(ctx context.Context, source string) (string, error) {
	name, err := m.servers.Sources[source].ForRequest().LocalZone(ctx)
	return name, edgeError(err)
}

// Tables returns the names of the application's tables that the node's account may see, in order.
func (m Mappings) Tables(ctx context.Context, source string) ([]string, error) {
	s := m.servers.Sources[source]
	if s == nil {
		return nil, fieldFault("source", "this node's configuration names no source "+source)
	}
	all, err := s.Tables(ctx)
	return slices.DeleteFunc(all, isOwnTable), edgeError(err)
}

// isOwnTable reports whether a table belongs to Quiesce and not to the application.
func isOwnTable(name string) bool { return strings.HasPrefix(name, "quiesce_") }

func sharedPrefix(a, b string) (n int) {
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}

package catalog

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/text"
)

const tablesListedBytesMax = 300

// Table describes a table of a source, as the node's account sees it.
func (m Mappings) Table(ctx context.Context, source, name string) (out api.Table, err error) {
	s := m.servers.Sources[source]
	if s == nil {
		return out, fieldFault("source", "this node's configuration names no source "+source)
	}
	all, err := s.Tables(ctx)
	if err != nil {
		return out, edgeError(err)
	}
	alike := slices.DeleteFunc(slices.Clone(all), func(table string) bool { return !strings.EqualFold(table, name) })
	switch {
	case slices.Contains(all, name):
		out.Name = name
	case len(alike) == 1:
		out.Name = alike[0]
	default:
		all = slices.DeleteFunc(all, isOwnTable)
		slices.SortStableFunc(all, func(a, b string) int { return sharedPrefix(b, name) - sharedPrefix(a, name) })
		advice := "it has"
		if strings.Contains(name, ".") {
			advice = "name a table without its database. A source reads one database, so a table of another one needs " +
				"a source of its own in the nodes' configuration, and --source. This one has"
		}
		return out, fieldFault("table", fmt.Sprintf("source %s has no table %q that the nodes may read; %s: %s",
			source, name, advice, text.Clip(strings.Join(all, ", "), tablesListedBytesMax)))
	}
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

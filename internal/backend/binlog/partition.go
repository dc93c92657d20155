package binlog

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/util/coalesce"
)

// partitioning has the operations on partitions that keep every row of most tables, but not of all.
type partitioning struct {
	repartitions bool   // any of them
	addsList     bool   // ADD PARTITION with VALUES IN
	addsRange    bool   // ADD PARTITION with VALUES LESS THAN
	lastBounded  string // the last new partition of a REORGANIZE PARTITION into ranges without MAXVALUE
}

// takePartitioning reports whether a clause begins an operation on partitions that can keep every row. The operation takes up the rest
// of its statement. The server silently deletes the rows whose values a reorganized list leaves out.
func (p *partitioning) takePartitioning(clause, statement []token) bool {
	if len(clause) < 2 || !clause[1].is("PARTITION") {
		return false
	}

	p.repartitions = true
	if clause[0].is("REORGANIZE") {
		isBounded := !contains(statement, "THAN", "MAXVALUE") && !contains(statement, "THAN", "(", "MAXVALUE")
		for i := 1; isBounded && i < len(statement); i++ {
			if statement[i-1].is("PARTITION") {
				p.lastBounded = statement[i].text
			}
		}
		return has(statement, "THAN") && !has(statement, "IN")
	}
	p.addsList = clause[0].is("ADD") && contains(statement, "VALUES", "IN")
	p.addsRange = clause[0].is("ADD") && has(statement, "THAN")
	return clause[0].is("ADD", "COALESCE", "REBUILD", "OPTIMIZE", "ANALYZE")
}

// keepsPartitionedRows reports whether a statement that is otherwise understood has neither deleted nor hidden rows of a table. next is
// the table's new shape.
func (s *Stream) keepsPartitionedRows(ctx context.Context, e effect, t *watched, next *shape) bool {
	isAhead := t.ahead(&s.current)
	next.mayHaveShrunk = isAhead && t.mayHaveShrunk

	switch {
	case !e.repartitions:
		next.hasSmallBounds = t.hasSmallBounds
		return true
	case e.addsList:
		// MariaDB leaves the rows with a newly listed value in the DEFAULT partition, where no lookup finds them. MySQL has no such partition.
		return !s.head.settings.mariaDB() || !s.server.mayHaveDefaultPartition(ctx, t.name)
	case !next.mayHaveUnsignedRanges():
		return true
	}

	present := s.server.partitionsOf(ctx, s.head.settings, map[tableName]*shape{t.name: next})[next]
	next.hasSmallBounds = present.hasSmallBounds()
	switch {
	case e.addsRange:
		return !next.mayHaveShrunk // the reorganized range may have been the last one after all
	case e.lastBounded == "", !isAhead && t.hasSmallBounds:
		return true
	}

	// Only the last range can change its bound. Both servers refuse to shrink it, but they compare the bounds as signed numbers. So they
	// miss that for a former bound of 2^63 or more, and drop the rows above the new one.
	next.mayHaveShrunk = true
	at := slices.IndexFunc(present, func(p partition) bool { return strings.EqualFold(p.name, e.lastBounded) })
	return at >= 0 && at < len(present)-1
}

type partition struct{ name, bound string }

// partitions has those of a table in their order. A table without any has one without a name. It is nil if they are unknown.
type partitions []partition

// hasSmallBounds reports whether all bounds are known to be below 2^63. The servers print larger ones as negative numbers.
func (all partitions) hasSmallBounds() bool {
	return all != nil && !slices.ContainsFunc(all, func(p partition) bool {
		bound, err := strconv.ParseInt(p.bound, 10, 64)
		return bound < 0 || errors.Is(err, strconv.ErrRange)
	})
}

// mayHaveDefaultPartition reads the table's definition, because information_schema shows that partition as one for the value 0.
func (s *Server) mayHaveDefaultPartition(ctx context.Context, name tableName) bool {
	var partitioned string
	err := s.account.Each(ctx, "SHOW CREATE TABLE "+mysql.Quote(name.database)+"."+mysql.Quote(name.table), nil, func(cell map[string]string) {
		_, partitioned, _ = strings.Cut(cell["create table"], "PARTITION BY")
	})
	return err != nil || partitioned == "" || strings.Contains(partitioned, "DEFAULT")
}

// noteBounds asks for the partitions of newly described tables, because a reorganization leaves no trace of the former bounds.
func (s *Server) noteBounds(ctx context.Context, v settings, described map[tableName]*shape) {
	unsigned := maps.Clone(described)
	maps.DeleteFunc(unsigned, func(_ tableName, t *shape) bool { return !t.mayHaveUnsignedRanges() })
	for t, present := range s.partitionsOf(ctx, v, unsigned) {
		t.hasSmallBounds = present.hasSmallBounds()
	}
}

// partitionsOf leaves out the tables for which the server does not respond in full, because that only costs a reconciliation.
func (s *Server) partitionsOf(ctx context.Context, v settings, tables map[tableName]*shape) map[*shape]partitions {
	query := schemaQuery{view: "PARTITIONS", database: "TABLE_SCHEMA", rest: "ORDER BY place",
		columns: "PARTITION_NAME AS name, PARTITION_DESCRIPTION AS bound, PARTITION_ORDINAL_POSITION AS place"}

	all := map[*shape]partitions{}
	var mu sync.Mutex
	coalesce.ForEach(groupsOf(slices.SortedFunc(maps.Keys(tables), tableName.compare)), queriesAtOnce, func(names []tableName) {
		d := &description{server: s, settings: v, names: names, shapes: tables, overlooked: map[tableName]bool{}}
		found := map[*shape]partitions{}
		err := d.each(ctx, query, func(t *shape, cell map[string]string) {
			found[t] = slices.Compact(append(found[t], partition{cell["name"], cell["bound"]})) // each subpartition has a row
		})

		mu.Lock()
		defer mu.Unlock()
		for _, name := range names {
			if err == nil && !d.overlooked[name] {
				all[tables[name]] = found[tables[name]]
			}
		}
	})
	return all
}

// mayHaveUnsignedRanges reports whether an unsigned column can be among those by which the table is partitioned. A primary key has
// all of these columns.
func (t *shape) mayHaveUnsignedRanges() bool {
	var hasKey, inKey, inTable bool
	for _, c := range t.columns {
		hasKey = hasKey || c.KeyPart > 0
		inKey = inKey || (c.KeyPart > 0 && c.Unsigned)
		inTable = inTable || c.Unsigned
	}
	return inKey || (inTable && !hasKey)
}

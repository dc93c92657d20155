package binlog

// partitioning has the operations on partitions that keep every row of most tables, but not of all.
type partitioning struct {
	addsList    bool // ADD PARTITION with VALUES IN
	boundsRange bool // REORGANIZE PARTITION into ranges without MAXVALUE
}

// takePartitioning reports whether a clause begins an operation on partitions that can keep every row. The operation takes up the rest
// of its statement. The server silently deletes the rows whose values a reorganized list leaves out.
func (p *partitioning) takePartitioning(clause, statement []token) bool {
	if len(clause) < 2 || !clause[1].is("PARTITION") {
		return false
	}

	if clause[0].is("REORGANIZE") {
		p.boundsRange = !contains(statement, "THAN", "MAXVALUE") && !contains(statement, "THAN", "(", "MAXVALUE")
		return has(statement, "THAN") && !has(statement, "IN")
	}
	p.addsList = clause[0].is("ADD") && contains(statement, "VALUES", "IN")
	return clause[0].is("ADD", "COALESCE", "REBUILD", "OPTIMIZE", "ANALYZE")
}

// mayLoseRows reports whether the operation can have deleted or hidden rows of a table. That depends on its former partitions, which
// the log does not have.
func (p partitioning) mayLoseRows(t *shape, isMariaDB bool) bool {
	// MariaDB leaves the rows with a newly listed value in the DEFAULT partition, where no lookup finds them. MySQL has no such partition.
	if p.addsList {
		return isMariaDB
	}

	// Both servers refuse to shrink a range, but they compare the bounds as signed numbers. So they miss that for a bound above 2^63.
	return p.boundsRange && t.mayHaveUnsignedRanges()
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

package health

import (
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Rows describes where the leader gets the changed rows of a cache.
type Rows struct {
	From    string // api.RowsFromBinlog or api.RowsFromSelect; empty if that is not known yet
	WhyRead string

	FromBinlog, FromSelect uint64 // that this process has delivered
}

// withRows adds to a status where its rows come from, unless the cache needs none.
func (t *Task) withRows(status api.Cache, f *Facts) api.Cache {
	if f.Spec.Mode != mapping.Invalidate {
		rows := t.Rows(f.Mapping)
		status.RowsFrom, status.WhyRead = rows.From, rows.WhyRead
	}
	return status
}

package client

import (
	"context"
	"database/sql/driver"
	"slices"
	"testing"
)

// answering is a connection with one value for each query.
type answering struct {
	driver.Conn
	identity, alone string
}

func (c answering) QueryContext(_ context.Context, query string, _ []driver.NamedValue) (driver.Rows, error) {
	if query == selectIdentity {
		return oneValue(c.identity), nil
	}
	return oneValue(c.alone), nil
}

type oneValue string

func (oneValue) Columns() []string               { return []string{"value"} }
func (oneValue) Close() error                    { return nil }
func (v oneValue) Next(row []driver.Value) error { row[0] = []byte(v); return nil }

func TestDB_ReportsOnlyIDsOfTheServersPresentStart(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		conns  []answering
		issuer string
		ids    []uint64
	}{
		"restart": {[]answering{{identity: "10/db/1", alone: "10"}, {identity: "11/db/1"}, {identity: "4/db/2"}, {identity: "5/db/2"}}, "db/2", []uint64{4, 5}},
		"proxy":   {[]answering{{identity: "10/db/1", alone: "3"}, {identity: "4/db/1", alone: "4"}}, "", nil},
	} {
		w := &dbWatch{}
		for _, conn := range c.conns {
			id, issuer, _ := w.identify(t.Context(), conn)
			w.add(&dbConn{id: id, issuer: issuer})
		}
		if got := w.report(); got.Issuer != c.issuer || !slices.Equal(got.IDs, c.ids) {
			t.Errorf("%s: got %+v, want issuer %v and IDs %v", name, got, c.issuer, c.ids)
		}
	}
}

package client

import (
	"context"
	"database/sql/driver"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quiescehq/quiesce/client/api"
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

func TestConnections_LeaveOutTheIssuerWhileNodesRefuseIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := &App{}
		a.addConnections(func() []api.SourceConnections { return []api.SourceConnections{{Source: "main", Issuer: "db/1"}} })
		c := &a.connections
		if c.refused(&Error{Code: api.CodeInvalid}) || c.read()[0].Issuer == "" {
			t.Error("left out after another refusal")
		}
		if !c.refused(&Error{Code: api.CodeInvalid, Faults: []api.Fault{{Field: "body.connections[0].issuer"}}}) || c.read()[0].Issuer != "" {
			t.Error("sent again at once")
		}
		time.Sleep(plainFor)
		if c.read()[0].Issuer == "" {
			t.Error("never sent again")
		}
	})
}

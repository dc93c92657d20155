package node

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cache/catalog"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/config/configtest"
	"github.com/quiescehq/quiesce/outbox/relay"
)

func withOutbox(outbox string) string {
	return strings.Replace(configtest.Good, `"u:p@tcp(127.0.0.1:3306)/shop"}}`, `"u:p@tcp(127.0.0.1:3306)/shop", outbox: `+outbox+`}}`, 1)
}

func TestConfig_OutboxAccountAndItsLongestTransaction(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		outbox string
		want   time.Duration
	}{
		{`{dsn: "o:p@tcp(127.0.0.1:3306)/shop"}`, 24 * time.Hour},
		{`{dsn: "o:p@tcp(127.0.0.1:3306)/shop", transaction_max: 2h}`, 2 * time.Hour},
		{`{dsn: "o:p@tcp(127.0.0.1:3306)/shop", transaction_max: 1s}`, 0},
		{`{dsn: "o:p@tcp(127.0.0.1:3306)/shop", transaction_max: 721h}`, 0},
	} {
		cfg, err := config.Load([]string{"-config", configtest.File(t, withOutbox(c.outbox))}, configtest.Env(), new(bytes.Buffer))
		if c.want == 0 {
			if err == nil || !strings.Contains(err.Error(), "transaction_max") {
				t.Errorf("%s: %v", c.outbox, err)
			}
			continue
		}
		if err != nil || cfg.Relay().TransactionMax != c.want {
			t.Errorf("%s: %v, %v; want %v", c.outbox, cfg.Relay().TransactionMax, err, c.want)
		}
	}
}

func TestPlaces_RelayOnlyWhereThereIsAnAccount(t *testing.T) {
	t.Parallel()
	for outbox, want := range map[string]int{configtest.Good: 0, withOutbox(`{dsn: "o:p@tcp(127.0.0.1:1)/shop"}`): 1} {
		cfg, err := config.Load([]string{"-config", configtest.File(t, outbox)}, configtest.Env(), new(bytes.Buffer))
		if err != nil {
			t.Fatal(err)
		}
		p, err := openServers(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if n := len(p.outboxes); n != want {
			t.Errorf("%s: %d relays, want %d", outbox, n, want)
		}
		if err := p.close(); err != nil {
			t.Error(err)
		}
	}
}

// fixedKeys returns the same keys for every row.
type fixedKeys struct {
	err error
}

func (f fixedKeys) Keys(context.Context, fsm.Mapping, catalog.RowKeys) ([]string, error) {
	return []string{`["1"]`}, f.err
}

// A row is only set aside if the error is in the row itself.
func TestRowMapper_TellsARowsFaultFromOthers(t *testing.T) {
	t.Parallel()
	row := relay.Keys{PK: []json.RawMessage{[]byte(`"1"`)}}
	changed := ""
	of := func(keys fixedKeys) rowMapper { return rowMapper{keys.Keys, func(string) string { return changed }} }
	if keys, err := of(fixedKeys{}).Keys(t.Context(), fsm.Mapping{}, row); err != nil || len(keys) != 1 {
		t.Errorf("%v, %v", keys, err)
	}
	invalid := &mapping.InvalidError{Faults: []mapping.Fault{{Field: "pk", Reason: "is no integer"}}}
	if _, err := of(fixedKeys{err: invalid}).Keys(t.Context(), fsm.Mapping{}, row); !errors.Is(err, relay.ErrKey) || !strings.Contains(err.Error(), "is no integer") {
		t.Errorf("a bad key: %v", err)
	}
	if _, err := of(fixedKeys{err: catalog.ErrSourceUnreachable}).Keys(t.Context(), fsm.Mapping{}, row); err == nil || errors.Is(err, relay.ErrKey) {
		t.Errorf("not the row's fault: %v", err)
	}
	changed = "column id is now text"
	if _, err := of(fixedKeys{err: invalid}).Keys(t.Context(), fsm.Mapping{}, row); !errors.Is(err, relay.ErrWhole) || !strings.Contains(err.Error(), changed) {
		t.Errorf("a key of a table that has changed: %v", err)
	}
}

package client

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

var (
	errNoID    = errors.New("client: no CONNECTION_ID()")
	errProxied = errors.New("client: a proxy hides the server's connection ids: connect to the server itself, or name no source")
)

// selectIdentity needs no privilege. The upper bits of UUID_SHORT() have the second in which the server started.
const selectIdentity = "SELECT CONCAT_WS('/', CONNECTION_ID(), @@server_id, @@hostname, @@port, UUID_SHORT() >> 24)"

// identify returns the id of a connection, and the server and start that issued it.
//
// The first connection of a pool also asks for the id alone. A proxy that shares connections answers that with a number
// of its own, and then no id identifies the instance's work.
func (w *dbWatch) identify(ctx context.Context, c driver.Conn) (id uint64, issuer string, err error) {
	if w.proxied.Load() {
		return 0, "", errProxied
	}

	identity, err := selectText(ctx, c, selectIdentity)
	if err != nil {
		return 0, "", err
	}
	number, issuer, _ := strings.Cut(identity, "/")

	if !w.direct.Load() {
		alone, err := selectText(ctx, c, "SELECT CONNECTION_ID()")
		if err != nil {
			return 0, "", err
		}
		if alone != number {
			w.proxied.Store(true)
			return 0, "", errProxied
		}
		w.direct.Store(true)
	}

	if id, err = strconv.ParseUint(number, 10, 64); err != nil {
		return 0, "", errors.Join(errNoID, err)
	}
	return id, issuer, nil
}

// selectText returns the only value of a query as text.
func selectText(ctx context.Context, c driver.Conn, query string) (string, error) {
	q, ok := c.(driver.QueryerContext)
	if !ok {
		return "", errNoID
	}
	rows, err := q.QueryContext(ctx, query, nil)
	if err != nil {
		return "", err
	}
	defer rows.Close()
	row := make([]driver.Value, len(rows.Columns()))
	if err := rows.Next(row); err != nil || len(row) != 1 {
		return "", errors.Join(errNoID, err)
	}
	if b, ok := row[0].([]byte); ok {
		return string(b), nil
	}
	return fmt.Sprint(row[0]), nil
}

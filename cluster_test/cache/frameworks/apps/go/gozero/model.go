package main

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/zeromicro/go-zero/core/stores/builder"
	"github.com/zeromicro/go-zero/core/stores/sqlc"
	"github.com/zeromicro/go-zero/core/stores/sqlx"
)

// The rows have no tags for JSON, like those of goctl, so the cached values have the names of these fields.

//lint:file-ignore ST1003 goctl writes Id and not ID, and the cached values show that.

type user struct {
	Id         int64          `db:"id"`
	CreateTime time.Time      `db:"create_time"`
	UpdateTime time.Time      `db:"update_time"`
	DeleteTime sql.NullTime   `db:"delete_time"`
	DelState   int64          `db:"del_state"`
	Mobile     string         `db:"mobile"`
	Nickname   string         `db:"nickname"`
	Info       sql.NullString `db:"info"`
}

func (u user) primaryKey() int64 { return u.Id }

type authorization struct {
	Id         int64         `db:"id"`
	CreateTime time.Time     `db:"create_time"`
	DelState   int64         `db:"del_state"`
	UserId     int64         `db:"user_id"`
	AuthType   string        `db:"auth_type"`
	AuthKey    string        `db:"auth_key"`
	Level      sql.NullInt64 `db:"level"`
}

func (a authorization) primaryKey() int64 { return a.Id }

// model reads the rows of a table with the calls and the keys of a model from goctl. It finds no row that is marked as deleted.
type model[Row interface{ primaryKey() int64 }] struct {
	sqlc.CachedConn
	table, prefix string
}

func (m model[Row]) findOne(ctx context.Context, id string) (row Row, err error) {
	err = m.QueryRowCtx(ctx, &row, m.keyOf(id), func(ctx context.Context, conn sqlx.SqlConn, into any) error {
		return m.queryPrimary(ctx, conn, into, id)
	})
	return row, err
}

// findOneBy reads a row by a unique index. The key of the index holds only the primary key.
func (m model[Row]) findOneBy(ctx context.Context, index, condition string, values ...any) (row Row, err error) {
	key := m.prefix + index
	for _, value := range values {
		key += fmt.Sprintf(":%v", value)
	}
	queryIndex := func(ctx context.Context, conn sqlx.SqlConn, _ any) (any, error) {
		err := conn.QueryRowCtx(ctx, &row, m.selectWhere(condition), values...)
		return row.primaryKey(), err
	}
	err = m.QueryRowIndexCtx(ctx, &row, key, m.keyOf, queryIndex, m.queryPrimary)
	return row, err
}

func (m model[Row]) keyOf(id any) string { return fmt.Sprintf("%sid:%v", m.prefix, id) }

func (m model[Row]) queryPrimary(ctx context.Context, conn sqlx.SqlConn, into, id any) error {
	return conn.QueryRowCtx(ctx, into, m.selectWhere("id = ?"), id)
}

func (m model[Row]) selectWhere(condition string) string {
	columns := strings.Join(builder.RawFieldNames(new(Row)), ", ")
	return fmt.Sprintf("SELECT %s FROM `%s` WHERE %s AND del_state = 0 LIMIT 1", columns, m.table, condition)
}

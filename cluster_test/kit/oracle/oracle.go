// Package oracle checks whether a cache equals its table, and whether an older value was ever written after a newer
// one. It shares no code with the product: it renders rows itself, compares raw rows with raw bytes, and reads the
// order of writes from the append-only file of Redis.
package oracle

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/redis/go-redis/v9"
)

// Column is one column of the value. Number columns are not quoted in JSON.
type Column struct {
	Name   string
	Number bool
}

// Mapping describes a table with an integer key, whose cache keys are Prefix + id.
type Mapping struct {
	Table   string
	ID      string
	Columns []Column
	Prefix  string
	Hash    bool // the value is a hash of the columns, not a JSON object
}

// Difference is one key that differs from its row.
type Difference struct {
	Key  string
	Want string // empty: no row, so there should be no key
	Have string // empty: no key
}

// OtherType stands for the value of a key that has another Redis type than the mapping writes.
const OtherType = "another type"

// Report is the result of one comparison.
type Report struct {
	Rows        int
	Keys        int // keys in Redis that begin with the prefix
	Differences []Difference
}

const scanCount = 1_000

// Compare compares the whole table with every key of the prefix. Nothing may write meanwhile.
func Compare(ctx context.Context, db *sql.DB, cache *redis.Client, m Mapping) (Report, error) {
	want, err := m.expected(ctx, db)
	if err != nil {
		return Report{}, err
	}
	return m.CompareWith(ctx, cache, want)
}

// CompareWith compares every key of the prefix with the values that the caller expects. That of a hash is written as
// "field"="value" for each column, with spaces between them.
func (m Mapping) CompareWith(ctx context.Context, cache *redis.Client, want map[string]string) (Report, error) {
	report := Report{Rows: len(want)}
	seen := map[string]bool{}
	for cursor := uint64(0); ; {
		keys, next, err := cache.Scan(ctx, cursor, m.Prefix+"*", scanCount).Result()
		if err != nil {
			return report, err
		}
		keys = slices.DeleteFunc(keys, func(key string) bool { return seen[key] })
		have, err := m.held(ctx, cache, keys)
		if err != nil {
			return report, err
		}
		for i, key := range keys {
			if !seen[key] && have[i] != want[key] {
				report.Differences = append(report.Differences, Difference{Key: key, Want: want[key], Have: have[i]})
			}
			seen[key] = true
		}
		if cursor = next; cursor == 0 {
			break
		}
	}
	for key, value := range want {
		if !seen[key] {
			report.Differences = append(report.Differences, Difference{Key: key, Want: value})
		}
	}
	report.Keys = len(seen)
	return report, nil
}

func (m Mapping) expected(ctx context.Context, db *sql.DB) (map[string]string, error) {
	names := make([]string, 0, len(m.Columns)+1)
	names = append(names, "`"+m.ID+"`")
	for _, c := range m.Columns {
		names = append(names, "`"+c.Name+"`")
	}
	rows, err := db.QueryContext(ctx, "SELECT "+strings.Join(names, ", ")+" FROM `"+m.Table+"`")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	want := map[string]string{}
	cells := make([]sql.NullString, len(names))
	into := make([]any, len(names))
	for i := range cells {
		into[i] = &cells[i]
	}
	for rows.Next() {
		if err := rows.Scan(into...); err != nil {
			return nil, err
		}
		value, err := m.value(cells[1:])
		if err != nil {
			return nil, err
		}
		want[m.Prefix+cells[0].String] = value
	}
	return want, rows.Err()
}

// value returns what the key of a row should hold: the JSON object, or the fields of the hash in the order of the
// columns.
func (m Mapping) value(cells []sql.NullString) (string, error) {
	var parts []string
	for i, c := range m.Columns {
		cell := cells[i]
		switch {
		case m.Hash && cell.Valid:
			parts = append(parts, strconv.Quote(c.Name)+"="+strconv.Quote(cell.String))
		case m.Hash:
		case !cell.Valid:
			parts = append(parts, strconv.Quote(c.Name)+":null")
		case c.Number:
			parts = append(parts, strconv.Quote(c.Name)+":"+cell.String)
		default:
			text, err := json.Marshal(cell.String)
			if err != nil {
				return "", err
			}
			parts = append(parts, strconv.Quote(c.Name)+":"+string(text))
		}
	}
	if m.Hash {
		return strings.Join(parts, " "), nil
	}
	return "{" + strings.Join(parts, ",") + "}", nil
}

// held returns what Redis has for keys, in the same form. A key of another type differs from every value.
func (m Mapping) held(ctx context.Context, cache *redis.Client, keys []string) ([]string, error) {
	pipe := cache.Pipeline()
	for _, key := range keys {
		if m.Hash {
			pipe.HGetAll(ctx, key)
		} else {
			pipe.Get(ctx, key)
		}
	}
	answers, _ := pipe.Exec(ctx) // each answer has its own error
	out := make([]string, len(answers))
	for i, answer := range answers {
		switch err := answer.Err(); {
		case err == nil:
			out[i] = m.text(answer)
		case redis.HasErrorPrefix(err, "WRONGTYPE"):
			out[i] = OtherType
		case !errors.Is(err, redis.Nil):
			return nil, err
		}
	}
	return out, nil
}

func (m Mapping) text(answer redis.Cmder) string {
	fields, isHash := answer.(*redis.MapStringStringCmd)
	if !isHash {
		return answer.(*redis.StringCmd).Val()
	}
	var parts []string
	for _, c := range m.Columns {
		if v, ok := fields.Val()[c.Name]; ok {
			parts = append(parts, strconv.Quote(c.Name)+"="+strconv.Quote(v))
		}
	}
	return strings.Join(parts, " ")
}

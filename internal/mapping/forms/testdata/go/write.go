// Command write writes rows into a cache as Go programs do: with time.Time, and with the texts that the driver returns.
// It also writes the rows as Quiesce reads them.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

type product struct {
	ID        uint64           `json:"id"`
	UUID      []byte           `json:"uuid"`
	IsActive  bool             `json:"is_active"`
	Stock     *int             `json:"stock"`
	Price     *float64         `json:"price"`
	Weight    *float32         `json:"weight"`
	Rating    *float64         `json:"rating"`
	Name      *string          `json:"name"`
	Status    *string          `json:"status,omitempty"`
	Attrs     *json.RawMessage `json:"attrs"`
	Released  *time.Time       `json:"released"`
	SeenAt    *time.Time       `json:"seen_at"`
	CreatedAt *time.Time       `json:"created_at"`
	UpdatedAt *time.Time       `json:"updated_at"`
}

func main() {
	if err := write(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func write(out string) error {
	config, err := driver.ParseDSN(os.Getenv("QUIESCE_TEST_MYSQL_DSN"))
	if err != nil {
		return err
	}
	if err := writeTable(config.FormatDSN(), out); err != nil {
		return err
	}
	config.ParseTime, config.Params = true, map[string]string{"time_zone": "'+00:00'"}
	db, err := sql.Open("mysql", config.FormatDSN())
	if err != nil {
		return err
	}
	defer db.Close()
	rows, err := db.Query("SELECT * FROM products WHERE id > ? ORDER BY id", 0) // a prepared statement, so that the driver returns numbers without loss
	if err != nil {
		return err
	}
	defer rows.Close()
	for row := 1; rows.Next(); row++ {
		var p product
		if err := rows.Scan(&p.ID, &p.UUID, &p.IsActive, &p.Stock, &p.Price, &p.Weight, &p.Rating, &p.Name, &p.Status, &p.Attrs, &p.Released, &p.SeenAt, &p.CreatedAt, &p.UpdatedAt); err != nil {
			return err
		}
		text, err := json.Marshal(p)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(out, fmt.Sprintf("go.%d", row)), text, 0o644); err != nil {
			return err
		}
	}
	return rows.Err()
}

// writeTable writes the columns and rows in the form that the comparison reads.
func writeTable(dsn, out string) error {
	source, err := mysql.Open(mysql.Config{Name: "s", DSN: dsn})
	if err != nil {
		return err
	}
	defer source.Close()
	spec := mapping.Spec{Source: "s", Table: "products", PrimaryKey: []string{"id"}, Target: "c", Key: "product:{id}", Mode: mapping.WriteThrough, Encoding: mapping.JSON}
	columns, err := source.Columns(context.Background(), "products")
	if err != nil {
		return err
	}
	for _, c := range columns {
		column := mapping.ColumnSpec{Name: c.Name}
		if c.Kind == mapping.KindBinary {
			column.Binary = mapping.BinaryHex
		}
		spec.Columns = append(spec.Columns, column)
	}
	m, err := mapping.Compile(spec, 1, columns)
	if err != nil {
		return err
	}
	rows, err := source.ReadChunk(context.Background(), m, nil, 100)
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(struct {
		Columns []mapping.Column
		Rows    []mapping.Row
	}{columns, rows}, "", "\t")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(out, "table.json"), append(text, '\n'), 0o644)
}

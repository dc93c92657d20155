package mysql_test

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/mapping"
)

var update = flag.Bool("update", false, "write docs/types.md anew, for the server that the test runs on")

const (
	typesDoc     = "../../../docs/types.md"
	typesHead    = "|---|---|---|---|---|\n"
	typesTextMax = 70 // longer values would add nothing
	onBoth       = "both"
)

// The test compares the lines of docs/types.md for the running server with what is written to Redis.
func TestTypes_DocsShowWhatEndsUpInRedis(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	own, other := "MariaDB", "MySQL"
	if f.isMySQL() {
		own, other = other, own
	}
	text, err := os.ReadFile(typesDoc)
	if err != nil {
		t.Fatal(err)
	}
	intro, table, found := strings.Cut(string(text), typesHead)
	if !found {
		t.Fatalf("%s has no table", typesDoc)
	}
	lines := strings.SplitAfter(table, "\n")
	others := slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return strings.Contains(line, "| "+own+" |") })
	for i, line := range others {
		others[i] = strings.Replace(line, "| "+onBoth+" |", "| "+other+" |", 1)
	}
	mariaDB, mySQL := f.typeLines(own), others
	if f.isMySQL() {
		mariaDB, mySQL = mySQL, mariaDB
	}
	want := merge(mariaDB, mySQL)
	if slices.Equal(want, lines) {
		return
	}
	if *update {
		err = os.WriteFile(typesDoc, []byte(intro+typesHead+strings.Join(want, "")), 0o644)
	}
	if err != nil || !*update {
		t.Errorf("%s is not what %s does (go test ./internal/backend/mysql -run %s -update writes it anew, on each server): %v\n%s", typesDoc, own, t.Name(), err, strings.Join(want, ""))
	}
}

// merge joins the lines of the two servers. Equal lines become one.
func merge(mariaDB, mySQL []string) []string {
	var merged []string
	for _, line := range mariaDB {
		if at := slices.Index(mySQL, strings.Replace(line, "| MariaDB |", "| MySQL |", 1)); at >= 0 {
			merged = append(merged, mySQL[:at]...)
			line, mySQL = strings.Replace(line, "| MariaDB |", "| "+onBoth+" |", 1), mySQL[at+1:]
		}
		merged = append(merged, line)
	}
	return append(merged, mySQL...)
}

// typeLines writes each value to Redis as a delivery does, and reads it back.
func (f fixture) typeLines(server string) []string {
	f.Helper()
	servers := services.Require(f.T)
	target, err := rediscache.Open(rediscache.Config{Name: "cache", Addr: servers.RedisAddr})
	if err != nil {
		f.Fatal(err)
	}
	defer target.Close()
	reader := redis.NewClient(&redis.Options{Addr: servers.RedisAddr})
	defer reader.Close()
	cases, columns := f.everyType()
	var lines []string
	for i, c := range cases {
		if len(c.text) > typesTextMax {
			continue
		}
		var cells [2]string
		for at, encoding := range []mapping.Encoding{mapping.JSON, mapping.Hash} {
			spec := typeSpec(fmt.Sprintf("c%d", i), columns[i+1], encoding)
			spec.Columns[0].As, spec.Key = "v", servers.Prefix+string(encoding)+strconv.Itoa(i)+":{id}"
			m, err := mapping.Compile(spec, 1, columns)
			if err != nil {
				f.Fatal(err)
			}
			row := f.both(f.Context(), m, "1")
			write, err := m.Render(row.Key, row, 1)
			if err != nil {
				f.Fatal(err)
			}
			batch, err := target.Begin(f.Context(), []string{write.Key})
			if err != nil {
				f.Fatal(err)
			}
			_, err = batch.Apply(f.Context(), []rediscache.Guarded{{Token: 1, Write: write}})
			batch.Close()
			if err != nil {
				f.Fatal(err)
			}
			var stored string
			if encoding == mapping.Hash {
				stored, err = reader.HGet(f.Context(), write.Key, "v").Result()
			} else {
				stored, err = reader.Get(f.Context(), write.Key).Result()
			}
			if err != nil {
				f.Fatalf("%s in %s: %v", c.columnType, encoding, err)
			}
			cells[at] = code(stored)
		}
		lines = append(lines, fmt.Sprintf("| %s | %s | %s | %s | %s |\n", code(c.columnType), code(c.insert), server, cells[0], cells[1]))
	}
	return lines
}

// code returns a text as code for a table cell. Invisible characters are escaped as in Go.
func code(text string) string {
	if quoted := strconv.Quote(text); text == "" || strings.ContainsFunc(text, func(r rune) bool { return !strconv.IsPrint(r) }) {
		text = quoted
	}
	return "`" + strings.ReplaceAll(text, "|", "\\|") + "`"
}

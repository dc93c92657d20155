package mysql_test

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestReadRows_ConsecutiveKeysAreReadAsRanges(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var values []string
	exists := func(id int) bool { return id%7 != 0 }
	for id := -100; id <= 2000; id++ {
		if exists(id) {
			values = append(values, fmt.Sprintf("(%d, %[1]d)", id))
		}
	}
	f.exec("CREATE TABLE b (id BIGINT PRIMARY KEY, v INT)", "INSERT INTO b VALUES "+strings.Join(values, ", "), "ANALYZE TABLE b")
	m := f.compile("b", []string{"id"}, "v")
	asked := []int{500, 3, 41, 43, 44}
	for id := range 40 {
		asked = append(asked, id-20, 1990+id)
	}
	var tuples [][]string
	for _, id := range asked {
		tuples = append(tuples, []string{strconv.Itoa(id)})
	}
	statement := mysql.SelectRows(m, tuples)
	if want := "(t.`id` BETWEEN -20 AND 19 OR t.`id` BETWEEN 1990 AND 2029 OR t.`id` IN (41, 43, 44, 500))"; !strings.HasSuffix(statement, want) {
		t.Errorf("the statement is %s", statement)
	}
	var plan string
	rangeRead := regexp.MustCompile(`"access_type": "range"|"index_access_type": "index_range_scan"`) // the second is MySQL 9's
	if err := f.db.QueryRowContext(t.Context(), "EXPLAIN FORMAT=JSON "+statement).Scan(&plan); err != nil || !rangeRead.MatchString(plan) {
		t.Errorf("no range read: %v\n%s", err, plan)
	}
	found, err := f.source.ReadRows(t.Context(), m, tuples)
	if err != nil {
		t.Fatal(err)
	}
	for id := -100; id <= 2100; id++ {
		want := slices.Contains(asked, id) && exists(id) && id <= 2000
		if got := found[mapping.EncodeKey([]string{strconv.Itoa(id)})] != nil; got != want {
			t.Errorf("row %d: found is %t", id, got)
		}
	}
}

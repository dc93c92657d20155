package capture_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/fsm"
)

// A row changes after each statement, and the reader describes the table only after the last one.
func TestDDL_BurstNeedsAReconciliationOnlyIfItCanMisleadTheReader(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := slowWorld(t)
	w.start()

	for i, c := range []struct {
		clauses  string
		harmless bool
	}{
		{"ADD a INT AFTER n; ADD b INT AFTER n; ADD c INT AFTER b", true},
		{"ADD a INT AFTER n; ADD b INT AFTER early", false},
		{"ADD a INT AFTER n; MODIFY early INT AFTER n", false},
		{"ADD z INT DEFAULT 0; CHANGE z z INT DEFAULT 0 NOT NULL", true},
		{"ADD z DECIMAL(5,2) DEFAULT 1.25; MODIFY z DECIMAL(5,1)", false},
		{`DEFAULT CHARACTER SET latin1; COMMENT "text"; COMMENT = 'x' CHARSET = utf8mb4; ADD COLUMN period INT`, true},
		{"CHARSET ascii; MODIFY name VARCHAR(9); CHARSET utf8mb4; MODIFY name VARCHAR(9)", false},
	} {
		table := fmt.Sprint("t", i)
		w.exec("CREATE TABLE "+table+" (early INT, id INT PRIMARY KEY, n INT, name VARCHAR(9)) CHARSET utf8mb4", "INSERT INTO "+table+" VALUES (7, 1, 0, 'a')")
		w.drain()
		w.put(adoptedSpecOf(table))
		w.drain()
		w.log.take()

		var statements []string
		for clause := range strings.SplitSeq(c.clauses, ";") {
			statements = append(statements, "ALTER TABLE "+table+" "+clause, "UPDATE "+table+" SET n = n + 1")
		}
		w.unseen(statements...)
		if c.harmless {
			w.expect(table + `["1"]`)
		} else {
			w.expectNeeds(table, "table "+table)
		}
	}
}

// The mapping's columns fit the table before the burst and after it, so they cannot show where the dropped column was.
func TestDDL_ColumnThatComesBackMisleadsANewReaderOnlyAboutEarlierRows(t *testing.T) {
	t.Parallel()
	const update = "UPDATE items SET n = n + 1"
	for name, first := range map[string]string{"no earlier row": "DO 0", "an earlier row": update} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, "CREATE TABLE items (id INT PRIMARY KEY, n INT, last INT)", "INSERT INTO items VALUES (1, 0, 0)")
			w.put(specOf("items"))
			w.follow()

			w.stop()
			w.exec(first, "ALTER TABLE items DROP last", update, "ALTER TABLE items ADD last INT")
			w.start()
			w.expectNeeds("items", "ALTER for table items")

			w.log.View(func(s *fsm.State) {
				if need, _ := s.NeedOf("items"); need.Damage().HasAny(fsm.DamageRowsGone) != (first == update) {
					t.Errorf("got the need %+v, want one that has lost no row: %t", need, first != update)
				}
			})
		})
	}
}

func TestDDL_ThatCopiesATableInAnotherTimeZoneEndsInAReconciliation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, "CREATE TABLE items (id INT PRIMARY KEY, n INT, ts TIMESTAMP NULL, day DATE AS (DATE(ts)) STORED)",
		"INSERT INTO items (id, ts) VALUES (1, '2024-01-01 23:30:00')")
	w.put(withColumns("items", "day"))
	w.follow()
	w.exec("SET time_zone = '+09:00'", "ALTER TABLE items MODIFY n BIGINT")
	w.expectNeeds("items", "for table items")
}

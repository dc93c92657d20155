package statement

import (
	"strings"
	"testing"
)

var queries = map[string]string{
	"SELECT * FROM `users` WHERE `users`.`id` IN (?,?) AND `users`.`deleted_at` IS NULL ORDER BY `users`.`id`, name LIMIT ?, ?":     "users",
	"SELECT `a`.`id`,`Author`.`name` AS `Author__name` FROM `articles` a LEFT JOIN `users` `Author` ON a.author_id = `Author`.`id`": "articles users",
	"select u.from, u.order from users u, shop . roles as r straight_join `odd``one` using (a, b), größen":                          "users shop.roles odd`one größen",
	"SELECT (SELECT COUNT(*) FROM likes), x FROM (SELECT x FROM a) d JOIN (b, c) ON f(1, x) WHERE EXISTS (SELECT 1 FROM e)":         "likes a b c e",
	"WITH RECURSIVE up (id, n) AS (SELECT id, 1 FROM units UNION ALL SELECT u.id, n FROM up JOIN units u) SELECT * FROM up, staff":  "units staff",
	"WITH users AS (SELECT * FROM users), b AS (SELECT * FROM users, roles) (SELECT * FROM b) UNION (SELECT * FROM c)":              "users roles c",
	"SELECT * FROM (WITH a AS (SELECT 1) SELECT * FROM a) x, a GROUP BY n, m WITH ROLLUP":                                           "a",
	"SELECT EXTRACT(YEAR FROM born), TRIM(BOTH 'x' FROM name), SUBSTRING(a FROM 1 FOR (2)), RANK() OVER (ORDER BY a) FROM people":   "people",
	"SELECT 'it''s FROM a', 'x\\' FROM b', \" FROM c\", 1--1 /* FROM d */ -- FROM e\n # FROM f\n FROM g":                            "g",
	"SELECT STRAIGHT_JOIN x FROM a USE INDEX FOR JOIN (i, j), b FORCE INDEX FOR ORDER BY (k), c PARTITION (p) FOR UPDATE OF x, y":   "a b c",
	"SELECT * FROM a, JSON_TABLE(a.j, '$[*]' COLUMNS (x INT PATH '$')) j, LATERAL (SELECT 1 FROM b) l WHERE x IN (TABLE c)":         "a b c",
	"SELECT * FROM a JOIN b ON b.id MEMBER OF (a.ids) JOIN c FOR SYSTEM_TIME AS OF TIMESTAMP NOW(), d FOR SHARE OF a, x":            "a b c d",
	"CALL totals(?, 1); call shop.`top`":                                               "totals shop.top",
	"SELECT 1 FROM DUAL; SELECT * FROM information_schema.tables; SHOW COLUMNS FROM a": "",
}

func TestTables_AreThoseThatAQueryReads(t *testing.T) {
	t.Parallel()
	for query, want := range queries {
		var names []string
		for _, table := range Tables(query) {
			names = append(names, strings.TrimPrefix(table.Database+"."+table.Name, "."))
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s\n got %q\nwant %q", query, got, want)
		}
	}
}

func FuzzTables(f *testing.F) {
	for query := range queries {
		f.Add(query)
	}
	f.Fuzz(func(t *testing.T, query string) {
		for _, table := range Tables(query) {
			if table.Name == "" || len(table.Name) > len(query) {
				t.Errorf("%q has the table %q", query, table.Name)
			}
		}
	})
}

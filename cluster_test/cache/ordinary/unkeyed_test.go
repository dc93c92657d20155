package ordinary

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// oddTitles has a text for each limit on keys. Some of them have a key in an adopted cache.
var oddTitles = []string{"Re: hello", "tab\t", "nul\x00", "del\x7f", "\u212a", strings.Repeat("x", 256), strings.Repeat("語", 200),
	strings.Repeat(`"`, 255), strings.Repeat("\x01", 250), strings.Repeat("y", 9_000)}

var modes = map[string]string{
	"written": `key: 'written:{title}:{lang}', key_columns: [title, lang], columns: [id, n]`,
	"present": `key: 'present:{title}:{lang}', key_columns: [title, lang], columns: [id, n], mode: write_through_if_present`,
	"adopted": `adopt: ['adopted:{title}:{lang}', 'adopted_id:{id}']`,
}

func (w *world) expectTrueBarrier(cache, when string) {
	w.Helper()
	if err := harness.Poll(time.Minute, "a true barrier", func() bool { return w.client.Barrier(w.Context(), cache) == nil }); err != nil {
		w.Fatalf("%s %s: %v", cache, when, w.client.Barrier(w.Context(), cache))
	}
}

func TestRow_ThatCannotHaveAKeyHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for _, way := range []string{api.WayBinlog, api.WayTrigger} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, size{nodes: 1, triggers: true})
			var entries []string
			for cache, entry := range modes {
				w.exec("CREATE TABLE %s (id INT PRIMARY KEY, title VARCHAR(700) COLLATE utf8mb4_general_ci NOT NULL, "+
					"lang CHAR(2) CHARSET ascii NOT NULL DEFAULT 'en', n INT DEFAULT 0, UNIQUE (title, lang))", cache)
				w.exec("INSERT INTO %s (id, title) VALUES (1, 'plain'), (2, 'other')", cache)
				entries = append(entries, fmt.Sprintf("%s: {%s, way: %s}", cache, entry, way))
			}
			w.declare(strings.Join(entries, "\n  "))

			for cache := range modes {
				w.awaitCurrent(cache)
			}
			before := len(w.reconciliations())
			for cache := range modes {
				for _, title := range oddTitles {
					w.retitle(cache, title[:min(len(title), 600)])
				}
			}
			if repairs := len(w.reconciliations()) - before; repairs > 0 {
				t.Errorf("got %d reconciliations, want none", repairs)
			}

			for cache := range modes {
				services.Exec(t, w.db, "UPDATE "+cache+" SET title = ? WHERE id = 1", "odd\x7f")
				w.expectTrueBarrier(cache, "after an odd title")
				w.operator.Run(t, "quiesce why cache/"+cache+" || true").Want(t, 0, `title="odd\x7f"`)

				// The row must not keep a repair from ending either.
				w.operator.Try(t, "quiesce cache repair --yes "+cache)
				w.awaitCurrent(cache)
				w.changeBothRows(cache, "after a repair")
			}
		})
	}
}

// retitle gives the first row an odd title, and then its plain one again.
func (w *world) retitle(cache, title string) {
	w.Helper()
	key, byID := cache+":plain:en", cache+"_id:1"
	when := fmt.Sprintf("after the title %.20q", title)
	if cache == "adopted" {
		w.store(key, byID)
	} else if cache == "present" {
		w.redis.Do("SET", key, `{"id":1,"n":0}`)
	}

	services.Exec(w, w.db, "UPDATE "+cache+" SET title = ? WHERE id = 1", title)
	w.expectTrueBarrier(cache, when)
	w.expectGone(key, byID)

	if cache == "adopted" {
		w.store(byID)
	}
	w.changeBothRows(cache, when)
	w.expectGone(byID)

	w.exec("UPDATE %s SET title = 'plain', n = 0 WHERE id = 1", cache)
	w.expectTrueBarrier(cache, when)
	if cache == "written" {
		w.expectKept(key)
	}
}

// changeBothRows changes the row with the odd title and the other row in one statement, and checks the key of the other row.
func (w *world) changeBothRows(cache, when string) {
	w.Helper()
	const value = `{"id":2,"n":%d}`
	key := cache + ":other:en"
	n := services.Value[int](w, w.db, "SELECT n FROM "+cache+" WHERE id = 2")
	if cache == "adopted" {
		w.store(key)
	} else if cache == "present" {
		w.redis.Do("SET", key, fmt.Sprintf(value, n))
	}

	w.exec("UPDATE %s SET n = n + 1", cache)
	w.expectTrueBarrier(cache, when)
	if cache == "adopted" {
		w.expectGone(key)
	} else if got, want := w.redis.Get(key), fmt.Sprintf(value, n+1); got != want {
		w.Errorf("%s has %q %s, want %s", key, got, when, want)
	}
}

func TestRow_ThatAnApplicationReportsWithoutAKeyLosesItsFormerOne(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1, triggers: true})
	w.exec("CREATE TABLE pages (id INT PRIMARY KEY, title VARCHAR(700) COLLATE utf8mb4_bin NOT NULL, lang CHAR(2) NOT NULL, UNIQUE (title, lang))")
	w.exec("INSERT INTO pages VALUES (1, 'plain', 'en')")
	w.operator.Run(t, "quiesce cache add pages --key 'page:{title}:{lang}' --way outbox").Want(t, 0, "--escape percent")

	reports := map[string]func(title string){
		"the outbox table": func(title string) {
			services.Exec(t, w.db, `INSERT INTO quiesce_outbox (mapping, old_key, new_key) VALUES ('pages', '["plain","en"]', JSON_ARRAY(?, 'en'))`, title)
		},
		"a direct event": func(title string) {
			event := map[string]any{"mapping": "pages", "old_key": []string{"plain", "en"}, "new_key": []string{title, "en"}}
			w.cluster.Must(harness.Request{Method: http.MethodPost, Path: "/v1/outbox/events", Body: map[string]any{"events": []any{event}}}, nil)
		},
	}
	for way, report := range reports {
		for _, title := range oddTitles {
			if utf8.RuneCountInString(title) > 700 && way == "a direct event" {
				continue // the column cannot hold it, so the event is malformed
			}
			w.redis.Do("SET", "page:plain:en", "former")
			w.exec("UPDATE pages SET title = 'odd:'")
			report(title)
			w.expectTrueBarrier("pages", fmt.Sprintf("after %s has reported %.20q", way, title))
			w.expectGone("page:plain:en")
		}
	}

	w.exec(`INSERT INTO quiesce_outbox (mapping, new_key) VALUES ('pages', '["only one part"]')`)
	w.awaitReason("pages", api.CacheChangesMissed)
}

func TestRow_WhoseValueCannotBeWrittenHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	w.exec("CREATE TABLE posts (id INT PRIMARY KEY, body LONGTEXT, day DATE)")
	w.exec("INSERT INTO posts VALUES (1, 'a', NULL), (2, 'b', NULL), (3, 'c', NULL)")
	w.declare("posts: {key: 'posts:{id}', columns: [body, {name: day, format: iso8601}]}")
	w.awaitCurrent("posts")

	w.exec("UPDATE posts SET body = REPEAT('x', 9000000) WHERE id = 1")
	w.exec("UPDATE IGNORE posts SET day = '0000-00-00' WHERE id = 2")
	w.exec("UPDATE posts SET body = 'new' WHERE id = 3")
	w.expectTrueBarrier("posts", "with two rows that cannot be written")
	w.expectGone("posts:1", "posts:2")
	if got, want := w.redis.Do("GET", "posts:3"), `{"body":"new","day":null}`; got != want {
		t.Errorf("the key has %v, want %s", got, want)
	}

	if status := w.awaitReason("posts", api.CacheDeadLetters); status.CurrentAgeMs == nil {
		t.Errorf("got the status %+v, want one that is current", status)
	}
}

func TestRow_ThatCannotHaveAKeyLetsAFindingEnd(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	w := newWorld(t, size{nodes: 1})
	w.exec("CREATE TABLE roles (kind VARCHAR(20), id INT, PRIMARY KEY (kind, id))")
	w.exec("INSERT INTO roles VALUES ('admin', 1)")
	w.quiesce("cache add roles --escape none --no-schedule")
	w.exec("INSERT INTO roles VALUES ('Admin::User', 1)")

	correct := w.redis.Do("GET", "roles:admin:1")
	w.redis.Do("SET", "roles:admin:1", "spoiled")
	w.compare("cache repair roles --dry-run")
	w.expectFalseBarrier("roles", "after a dry run has found a wrong key")

	w.redis.Do("SET", "roles:admin:1", correct)
	w.expectTrueBarrier("roles", "after its wrong key was corrected")
}

package capture_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	postsTable = "CREATE TABLE posts (id INT PRIMARY KEY, views INT DEFAULT 0, reviews INT DEFAULT 0, body TEXT, doc JSON)"
	firstPost  = `INSERT INTO posts VALUES (1, 0, 0, 'text', JSON_OBJECT('a', 1, 'b', REPEAT('x', 200)))`
	viewPost   = "UPDATE posts SET views = views + 1"
	reviewPost = "UPDATE posts SET reviews = reviews + 1"
	postKey    = `posts["1"]`
)

// followPosts captures the table posts for a cache that ignores some columns.
func (w *world) followPosts(ignored ...string) {
	spec := specOf("posts")
	spec.Mode = mapping.Invalidate
	spec.IgnoreChanges = ignored
	w.put(spec)
	w.start()
	w.skip()
}

// skip reads the log to its end, and returns the keys, whatever needs reconciliation.
func (w *world) skip() (keys []string) {
	w.drain()
	keys, _ = w.log.take()
	return keys
}

// expectAfter executes statements that semicolons separate, and expects some keys.
func (w *world) expectAfter(statements, keys string) {
	w.Helper()
	w.exec(strings.Split(statements, ";")...)
	w.expect(keys)
}

func TestIgnore_OnlyUpdatesOfOtherColumnsCount(t *testing.T) {
	t.Parallel()
	for _, image := range []string{"FULL", "NOBLOB", "MINIMAL"} {
		t.Run(image, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, postsTable, firstPost)
			w.followPosts("Views")
			set := "SET binlog_row_image = " + image + ";"
			w.expectAfter(set+viewPost, "")
			w.expectAfter(set+viewPost+", reviews = 1", postKey)
			w.expectAfter(set+viewPost+", body = 'TEXT'", postKey)
			w.expectAfter(set+viewPost+", body = ''", postKey)
			w.expectAfter(set+viewPost+", body = NULL", postKey)
			w.expectAfter(set+"UPDATE posts SET views = NULL", "")
			w.expectAfter(set+"INSERT INTO posts (id) VALUES (2)", `posts["2"]`)
			w.expectAfter("UPDATE posts SET views = 50, reviews = 1", `posts["2"]`)
			w.expectAfter(set+viewPost+", id = 3 WHERE id = 2", `posts["2"] posts["3"]`)
			w.expectAfter(set+"DELETE FROM posts WHERE id = 3", `posts["3"]`)
			w.exec("ALTER TABLE posts ADD touched DATETIME(6) NULL ON UPDATE CURRENT_TIMESTAMP(6)")
			w.skip()
			w.expectAfter(set+viewPost, postKey)
		})
	}
}

func TestIgnore_WhatTheLogDoesNotShowCounts(t *testing.T) {
	t.Parallel()
	w := newWorld(t, itemsTable, postsTable, firstPost, "INSERT INTO items VALUES (0, 0)",
		"ALTER TABLE posts ADD FOREIGN KEY (reviews) REFERENCES items (id) ON DELETE CASCADE")
	w.followPosts("views", "reviews")
	w.expectAfter("SET binlog_row_image = MINIMAL;"+viewPost+", body = 'text'", postKey)
	if !w.mariaDB {
		w.expectAfter("SET binlog_row_value_options = PARTIAL_JSON;"+viewPost+", doc = JSON_SET(doc, '$.a', 2)", postKey)
	}
	w.expectAfter("DELETE FROM items", postKey)
	w.exec("SET binlog_format = STATEMENT", viewPost)
	w.expect("", "posts", "logged as a statement")
}

func TestIgnore_ColumnCountsIfOneThatCountsIsComputedFromIt(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"VIRTUAL", "STORED"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t, postsTable, firstPost, "ALTER TABLE posts ADD twice INT AS (2 * views) "+kind+", ADD stars INT AS (reviews + 1) "+kind)
			w.followPosts("views", "twice")
			w.expectAfter(viewPost, "")
			w.exec("ALTER TABLE posts ADD popular INT AS (twice > 5) " + kind)
			w.skip()
			w.expectAfter(viewPost, postKey)
			w.expectAfter("SET binlog_row_image = MINIMAL;"+viewPost, postKey)
		})
	}
}

func TestIgnore_FollowsTheColumnsOfTheTable(t *testing.T) {
	t.Parallel()
	w := newWorld(t, postsTable, firstPost)
	w.followPosts("views", "body")
	for _, c := range []struct{ alteration, ignored, counted string }{
		{"ADD added INT AFTER id", "views = 1", "added = 1"},
		{"MODIFY views INT AFTER reviews", "views = 2", "reviews = 2"},
		{"RENAME COLUMN views TO hits", "body = 'a'", "hits = 3"},
		{"RENAME COLUMN hits TO views, DROP body", "views = 4", "doc = '4'"},
	} {
		t.Log(c.alteration)
		w.exec("ALTER TABLE posts " + c.alteration)
		w.skip()
		w.expectAfter("UPDATE posts SET "+c.ignored, "")
		w.expectAfter("UPDATE posts SET "+c.counted, postKey)
	}
}

func TestIgnore_NoOtherColumnTakesThePlaceOfAnIgnoredOne(t *testing.T) {
	t.Parallel()
	const describeAgain = "ALTER TABLE posts ADD INDEX (reviews)"
	for name, statements := range map[string][]string{
		"a later move":    {describeAgain, reviewPost, "ALTER TABLE posts MODIFY views INT AFTER reviews"},
		"a later rename":  {describeAgain, reviewPost, "ALTER TABLE posts CHANGE views hits INT, CHANGE reviews views INT"},
		"outside the log": {"SET sql_log_bin = 0", "ALTER TABLE posts DROP views", "SET sql_log_bin = 1", reviewPost},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := slowWorld(t, postsTable, firstPost)
			w.followPosts("views")
			w.unseen(statements...)
			if keys := w.skip(); !slices.Contains(keys, postKey) {
				t.Errorf("keys are %q, want %s", keys, postKey)
			}
		})
	}
}

package observe

import (
	"reflect"
	"testing"
	"testing/synctest"
	"time"
)

func TestParentWork_NamesOnlyAParentThatKeepsCausingMostWork(t *testing.T) {
	busy := BusyParent{Table: "tags", Columns: []string{"posts", "updated_at"}}
	for name, c := range map[string]struct {
		updates, children, own int
		after                  time.Duration
		revision               uint64
		want                   BusyParent
	}{
		"a counter":                   {updates: 6, children: 20_000, own: 6, revision: 1, want: busy},
		"one change":                  {updates: 1, children: 20_000, revision: 1},
		"few children":                {updates: 600, children: 3, revision: 1},
		"more changes of its own":     {updates: 6, children: 20_000, own: 120_000, revision: 1},
		"an hour later":               {updates: 6, children: 20_000, after: time.Hour, revision: 1},
		"after a change of the cache": {updates: 6, children: 20_000, revision: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			var work ParentWork
			work.NoteUpdate("threads", 1, "tags", "name")
			for range c.updates {
				work.NoteUpdate("threads", 1, "tags", "posts,updated_at")
				work.NoteRows("threads", 1, "tags", c.children)
			}
			work.NoteRows("threads", 1, "", c.own)
			time.Sleep(c.after)

			if got := work.Busy("threads", c.revision); !reflect.DeepEqual(got, c.want) {
				t.Errorf("%s: got %+v, want %+v", name, got, c.want)
			}
		})
	}
}

package redisquiesce

import (
	"reflect"
	"testing"
)

func TestIgnoredColumns_ClearTheirFieldsAtAnyDepthAndNoOthers(t *testing.T) {
	t.Parallel()
	type model struct{ UpdatedAt, CreatedAt int }
	type post struct {
		model
		ReadCount, Count int
		Views            int `gorm:"column:read_count;not null"`
		Next             *post
		Related          []post
		ByID             map[int]post
		Row              any
	}
	withCounts := func(n int) *post {
		leaf := func() post { return post{model: model{n, 1}, ReadCount: n, Count: 1, Views: n} }
		p, next := leaf(), leaf()
		p.Next = &next
		p.Related = []post{leaf()}
		p.ByID = map[int]post{1: leaf()}
		p.Row = map[string]int{"read_count": n, "id": 1}
		return &p
	}

	got, want := withCounts(7), withCounts(0)
	ignoredColumns{names: []string{"read_count", "updated_at"}}.clear(reflect.ValueOf(got), 0)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestIgnoredColumns_OfAParentLeaveTheRowsOwnColumnOfThatName(t *testing.T) {
	t.Parallel()
	type counted struct{ Posts int }
	type thread struct {
		counted
		Tag *counted
	}

	got := []thread{{counted{7}, &counted{7}}}
	ignoredColumns{nested: []string{"posts"}}.clear(reflect.ValueOf(got), 0)
	if got[0].Posts != 7 || got[0].Tag.Posts != 0 {
		t.Errorf("the thread has %d posts and its tag %d, want 7 and 0", got[0].Posts, got[0].Tag.Posts)
	}
}

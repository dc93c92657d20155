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
	ignoredColumns{"read_count", "updated_at"}.clear(reflect.ValueOf(got), 0)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

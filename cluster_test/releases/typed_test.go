package releases

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client/redisquiesce"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// post is the type whose values the SDK of 7249c6a6 stored. They have its fingerprint, so it must stay as it is.
type post struct {
	ID      int
	Title   string
	Public  bool
	Score   float64
	Image   []byte
	Tags    []string
	Votes   map[string]uint16
	Written time.Time
	Deleted *time.Time
	Author  *struct{ Name string }
}

// The SDK stored recordedPost, and that there is no post with the id absentPost.
var recordedPost = post{ID: 1099, Title: "Lämps", Public: true, Score: -1.5, Image: []byte{0, 255}, Tags: []string{"new", ""},
	Votes: map[string]uint16{"up": 300}, Written: time.Date(2024, 7, 1, 12, 0, 0, 5, time.UTC), Author: &struct{ Name string }{"Bo"}}

const absentPost = 5000

func TestTyped_ValuesOfAReleaseAreHits(t *testing.T) {
	t.Parallel()
	server := services.OwnRedis(t)
	fillRedisAsRecorded(t, "7249c6a6", server)
	cache, err := redisquiesce.NewCache(services.GoRedis(server), redisquiesce.AnswerWithin(time.Minute))
	must(t, err)
	defer cache.Close()
	load := func(context.Context, int) (post, error) { return post{}, errors.New("the stored value was a miss") }
	posts, err := redisquiesce.NewTyped(cache, "late_post:{id}", time.Hour, load, redisquiesce.CheckShare(0))
	must(t, err)

	if got, err := posts.Get(t.Context(), recordedPost.ID); err != nil || !reflect.DeepEqual(got, recordedPost) {
		t.Errorf("the post is %+v, want %+v: %v", got, recordedPost, err)
	}
	if _, err := posts.Get(t.Context(), absentPost); !errors.Is(err, redisquiesce.ErrNotFound) {
		t.Errorf("the absent post has the error %v, want ErrNotFound", err)
	}
}

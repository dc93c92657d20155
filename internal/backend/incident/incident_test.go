package incident

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

func TestBoard_ReportsAFailureOnlyWhileItLasts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		board := &Board{Address: func(fsm.ServerKind, string) string { return "redis:6379" }}
		attempt := Attempt{Kind: fsm.ServerTarget, Server: "cache", Activity: WritingKeys, Cache: "orders"}
		fail := func() {
			board.Note(attempt, fmt.Errorf("apply: %w: %w", rediscache.ErrUnexpected, errors.New("QUOTA exceeded")))
			<-time.After(reportedAfter)
		}
		wantNone := func(cache, when string) {
			if got := board.Of(fsm.ServerTarget, "cache", cache); got != nil {
				t.Errorf("got %+v %s, want no incident", got, when)
			}
		}

		fail()
		wantNone("orders", "after a single failure")

		fail()
		if got := board.Of(fsm.ServerTarget, "cache", "orders"); got == nil || got.Error != "QUOTA exceeded" || got.SinceMs != 2000 {
			t.Errorf("got %+v, want the unknown error, since the first failure", got)
		}
		wantNone("users", "for another cache")

		board.Note(attempt, nil)
		wantNone("orders", "after a success")

		fail()
		fail()
		<-time.After(forgottenAfter)
		wantNone("orders", "after the attempts have ended")
	})
}

func TestQuote_HasOnlyTheServersWords(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		err  error
		want string
	}{
		{errors.New("READONLY You can't write"), "READONLY You can't write"},
		{&driver.MySQLError{Number: 1142, Message: "SELECT denied for table 'orders'"}, "Error 1142: SELECT denied for table 'orders'"},
		{errors.New(strings.Repeat("€", 1000)), strings.Repeat("€", quoteBytesMax/3)},
	} {
		if got := Quote(fmt.Errorf("row 7: %w", c.err)); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

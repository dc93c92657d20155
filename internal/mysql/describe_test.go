package mysql_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/tier"
	"github.com/quiescehq/quiesce/internal/mysql"
)

func TestColumns_TableThatIsBeingAlteredIsNotGone(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	f := newFixture(t)
	f.exec("CREATE TABLE busy (id INT PRIMARY KEY, v INT)")
	var done atomic.Bool
	var reader sync.WaitGroup
	reader.Go(func() {
		for !done.Load() {
			columns, err := f.source.Columns(t.Context(), "busy")
			if errors.Is(err, mysql.ErrLocked) { // a slow ALTER outlasts the attempts, and callers ask again after this error
				continue
			}
			if err != nil || len(columns) != 2 || columns[0].KeyPart != 1 {
				t.Errorf("the columns are %v: %v", columns, err)
				return
			}
		}
	})
	defer reader.Wait()
	defer done.Store(true)
	for range 100 {
		f.exec("ALTER TABLE busy FORCE")
	}
}

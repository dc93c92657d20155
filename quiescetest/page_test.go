package quiescetest_test

import (
	"errors"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/quiescetest"
)

// docs/sdk.md shows this test.
func TestJob_LearnsThatItsLockIsLost(t *testing.T) {
	cluster, addr := quiescetest.Start(t)
	quiesce, err := client.New(client.Config{Addrs: []string{addr}})
	if err != nil {
		t.Fatal(err)
	}
	defer quiesce.Close()
	session, err := quiesce.OpenSession(t.Context(), "nightly job", 10*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	lock, err := session.Lock(t.Context(), "nightly")
	if err != nil {
		t.Fatal(err)
	}
	cluster.ExpireSession(session.ID())
	<-lock.Done()
	if !errors.Is(lock.Err(), client.ErrLockLost) {
		t.Errorf("the lock ended with %v", lock.Err())
	}
}

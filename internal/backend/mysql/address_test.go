package mysql_test

import (
	"errors"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	source "github.com/quiescehq/quiesce/internal/backend/mysql"
)

func TestFollowAddress_TakesTheSessionOfAnIdleConnectionAtTheLimitOfTheAccount(t *testing.T) {
	t.Parallel()
	config := source.Config{Name: "shop", DSN: newFixture(t).limitedAccount("MAX_USER_CONNECTIONS 1")}
	holder, other := open(t, config), open(t, config)
	if err := holder.Ping(t.Context()); err != nil {
		t.Fatal(err)
	}

	if _, err := other.FollowAddress(t.Context()); !errors.Is(err, source.ErrAccountLimit) {
		t.Errorf("got %v without a connection to give up, want the limit", err)
	}
	harness.Eventually(t, harness.ReadyWithin, "the probe gets the only session", func() error {
		_, err := holder.FollowAddress(t.Context())
		return err
	})
}

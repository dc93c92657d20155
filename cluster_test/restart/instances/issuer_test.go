package instances

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// The SDK and the leader must name a server's start alike.
func TestShutdown_TransactionIsEndedOnTheIssuerThatTheSDKReports(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	pair := services.Own(t)
	c := harness.Start(t, harness.Options{Nodes: 1, MySQL: pair.MySQLDSN})
	app, err := client.Join("orders", client.With(c.Config()), client.Name("one"), client.Logger(harness.Logger(t)), client.Signals(nil))
	if err != nil {
		t.Fatal(err)
	}
	defer app.Close()
	db, err := app.OpenDSN("mysql", pair.MySQLDSN, "main")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })
	own := openTransaction(t, db.DB, "own")
	c.Await("the connection to be reported", func() error {
		var list api.Instances
		c.Must(harness.Request{Method: http.MethodGet, Path: "/v1/instances"}, &list)
		if len(list.Instances) == 0 || list.Instances[0].Connections == 0 {
			return fmt.Errorf("%+v", list)
		}
		return nil
	})
	app.Close()
	c.Nodes[0].AwaitOutput("a connection was ended", time.Minute)
	if _, err := own.conn.ExecContext(t.Context(), "COMMIT"); err == nil {
		t.Error("the transaction of the lost instance could still be committed")
	}
}

package lifecycle

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/reaper"
)

// applicationCases show that an application does not depend on the cluster.
func applicationCases() []trial {
	return []trial{
		{name: "an application with a long transaction is cut off from the cluster", way: api.WayBinlog, own: true, play: cutOff},
		{name: "an application starts while the cluster has no room for it", way: api.WayBinlog, own: true, play: noRoom},
	}
}

func cutOff(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1, func(o *harness.Options) {
		watch := strings.Replace(o.MySQL, "quiesce_read", "quiesce_watch", 1)
		o.Settings["sources"], o.MySQL = fmt.Sprintf("{main: {dsn: %q, binlog: {dsn: %q}, watch: {dsn: %q}}}", o.MySQL, o.Binlog, watch), ""
	}))
	s.begin()
	node := services.NewAddress(s.t, s.cluster.Addrs()[0])
	access, err := token.Parse(strings.TrimPrefix(s.cluster.Env()[1], token.Env+"="))
	if err != nil {
		s.t.Fatal(err)
	}
	through := token.Fixed(access).Transport(&http.Transport{DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, node.Addr) // also for the leader's own address, which the SDK learns
	}})
	config := client.Config{Addrs: []string{"https://" + node.Addr}, HTTPClient: &http.Client{Transport: through}}
	app, err := client.Join("shop", client.With(config), client.Required(),
		client.Signals(make(chan os.Signal)), client.Logger(slog.New(slog.DiscardHandler)))
	if err != nil {
		s.t.Fatal(err)
	}
	defer app.Close()
	db, err := app.OpenDSN("mysql", s.dsn("app"), "main")
	if err != nil {
		s.t.Fatal(err)
	}
	tx, err := db.BeginTx(s.t.Context(), nil)
	if err != nil {
		s.t.Fatal(err)
	}
	work := func(length time.Duration) {
		for began := time.Now(); time.Since(began) < length; <-time.After(time.Second) {
			if _, err := tx.ExecContext(s.t.Context(), s.named("UPDATE @ SET price = price + 1 WHERE id = 1")); err != nil {
				s.t.Fatalf("the transaction has failed: %v", err)
			}
		}
	}
	work(10 * time.Second) // its keepalives report the connection
	node.Cut()
	s.eventually("the instance to be lost", func() bool {
		work(time.Second)
		return strings.Contains(s.quiesce("instance ls --state lost", 0), api.StateLost)
	})
	work(reaper.DefaultWatch().KillIdle + 5*time.Second)
	if err := tx.Commit(); err != nil {
		s.t.Fatalf("the transaction has failed: %v", err)
	}
	return s.judge(lostData)
}

func noRoom(s *scene) string {
	s.moveToWorld(newWorld(s.t, s.way, 1))
	s.begin()
	for i := range fsm.ServicesMax {
		s.cluster.Must(harness.Request{Method: "PUT", Path: fmt.Sprint("/v1/services/s", i), Body: struct{}{}}, nil)
	}
	s.quiesce("run --service web -- echo started", 0, "started")
	s.quiesce("why cluster", 0, "The state is full")
	return s.judge(lostData)
}

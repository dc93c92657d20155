package libraries

import (
	"context"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// electedJob is an instance that runs the loops of docs/jobs.md.
type electedJob struct {
	app      *client.App
	log      *logText
	leading  atomic.Pointer[client.Leadership]
	observed atomic.Uint64 // the token of the last leader that Observe has reported
}

func startElectedJob(t *testing.T, config client.Config) *electedJob {
	j := &electedJob{log: &logText{}}
	var err error
	j.app, err = client.Join("orders", client.With(config), client.Signals(nil), client.LeaseTTL(3*time.Second),
		client.Logger(slog.New(slog.NewTextHandler(j.log, nil))))
	must(t, err)
	t.Cleanup(j.app.Close)

	election := j.app.Election("orders/job")
	must(t, j.app.Go("job", func(ctx context.Context) error {
		for {
			leadership, err := election.Campaign(ctx, "")
			if err != nil {
				return err
			}
			j.leading.Store(leadership)
			<-leadership.Context(ctx).Done()
			_ = leadership.Resign(ctx)
		}
	}))
	must(t, j.app.Go("observer", func(ctx context.Context) error {
		for leader, err := range election.Observe(ctx) {
			if err != nil {
				return err
			}
			j.observed.Store(leader.Token)
		}
		return nil
	}))
	return j
}

// awaitLeader returns when only one of the instances leads, with a token above a former one, and all have observed that. A former
// leader that has not noticed its loss yet would rightly go on leading after a restore.
func awaitLeader(t *testing.T, jobs []*electedJob, former uint64) (token uint64) {
	t.Helper()
	harness.Until(t, "a new leader that all instances know", func() bool {
		leaders := 0
		for _, j := range jobs {
			if strings.Contains(j.log.String(), "background work failed") {
				t.Fatalf("a loop has ended:\n%s", j.log)
			}
			if l := j.leading.Load(); l != nil && l.Err() == nil {
				token = l.Token()
				leaders++
			}
		}
		return leaders == 1 && token > former && jobs[0].observed.Load() == token && jobs[1].observed.Load() == token
	})
	return token
}

func TestCampaign_SurvivesARotatedTokenARestoreAndTheReplacementOfALostCluster(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	node, shell := c.Nodes[0], c.Shell()
	shell.Must(t, "quiesce token new orders use:orders >token")
	source, err := token.File(shell.Dir + "/token")
	must(t, err)
	config := c.By(source).Config()
	jobs := []*electedJob{startElectedJob(t, config), startElectedJob(t, config)}
	leader := awaitLeader(t, jobs, 0)

	// Each time, the refusals last until the leader has lost its place, and has been refused as a candidate.
	awaitRefusal := func() {
		t.Helper()
		harness.Until(t, "the leader to lose its place", func() bool {
			for _, j := range jobs {
				if l := j.leading.Load(); l != nil && l.Err() == nil {
					return false
				}
			}
			return true
		})
		time.Sleep(2 * time.Second) // in which it campaigns again
	}
	restore := func(backup []byte, query url.Values) {
		t.Helper()
		answer, err := c.Restore(node, backup, query.Encode())
		if err != nil || answer.Status != http.StatusOK {
			t.Fatalf("the restore has got %d %s: %v", answer.Status, answer.Body, err)
		}
	}

	t.Log("The old token ends before the instances have the new one.")
	shell.Must(t, "quiesce token renew orders >renewed && quiesce token renew orders --finish")
	awaitRefusal()
	shell.Must(t, "mv renewed token")
	leader = awaitLeader(t, jobs, leader)

	t.Log("A backup from before the present leader is restored.")
	backup := c.Backup(node)
	shell.Must(t, "quiesce lock release orders/job --force --reason test")
	leader = awaitLeader(t, jobs, leader)
	restore(backup, url.Values{"reason": {"test"}})
	leader = awaitLeader(t, jobs, leader)

	t.Log("The cluster is lost, and its replacement knows no token before the restore.")
	backup = c.Backup(node)
	node.Kill()
	node.Wipe()
	node.Start()
	c.AwaitReady()
	awaitRefusal()
	restore(backup, url.Values{"reason": {"test"}, "foreign": {"true"}})
	awaitLeader(t, jobs, leader)
}

func TestCampaign_ThatItsTokenNeverAllowedFailsTheRollout(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	c := harness.Start(t, harness.Options{Nodes: 1})
	shell := c.Shell()
	shell.Must(t, "quiesce token new web use:web >token && quiesce service set web --min-ready 3s")
	source, err := token.File(shell.Dir + "/token")
	must(t, err)

	run := func(election string) <-chan int {
		app, err := client.Join("web", client.With(c.By(source).Config()), client.Signals(nil), client.LameDuck(0), client.Logger(harness.Logger(t)))
		must(t, err)
		t.Cleanup(app.Close)
		must(t, app.Go("job", func(ctx context.Context) error {
			_, err := app.Election(election).Campaign(ctx, "")
			return err
		}, client.Essential()))

		code := make(chan int, 1)
		go func() { code <- app.Run() }()
		return code
	}
	former := run("web/job")
	harness.Until(t, "an available instance", func() bool {
		return strings.Contains(shell.Must(t, "quiesce service show web -o json"), `"available": 1`)
	})

	rollout := shell.Start(t, "quiesce rollout new --service web --start --watch")
	<-former
	run("billing/job")
	if code := rollout.Wait(t, patient); code != 77 || !strings.Contains(rollout.Output(), "job failed") {
		t.Errorf("the rollout has the exit code %d, want 77 and the failed job", code)
	}
}

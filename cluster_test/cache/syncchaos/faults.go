package syncchaos

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const (
	calmMin     = 300 * time.Millisecond // between faults
	calmMax     = 1500 * time.Millisecond
	stopMin     = time.Second
	stopMax     = 8 * time.Second
	stopShort   = 3 * time.Second // the longest time for which a process is stopped in a short run
	downMax     = time.Second
	steadyFor   = 10 * time.Second // a leader that has led for so long still has all writes in memory that everysec may lose
	electWithin = 30 * time.Second
	deposesFor  = 3 * time.Second // if a leader is stopped for so long, another node leads
	zombieMin   = 1500 * time.Millisecond
	zombieMax   = 4500 * time.Millisecond // after a stop of zombieMin to zombieMax, a process may still read or write data that others have replaced meanwhile
	outageMin   = 3 * time.Second         // longer than an application retries a call
	readFor     = 200 * time.Millisecond  // time for a delivery to begin, which then waits for MySQL
	writeFor    = time.Second             // time for another leader to write newer values
	noticeIn    = 60 * time.Second
	loseMin     = 200 * time.Millisecond
	loseMax     = 900 * time.Millisecond // everysec loses at most a second
)

// Groups of faults. A short run has at least one fault of each group.
const (
	ofNodes = "a node"
	ofApps  = "an application"
	ofRedis = "Redis"
	ofMySQL = "MySQL"
	ofCache = "the counters"
)

// fault is a disturbance. inflict causes it, waits until it has had its effect, ends it, and returns a description of
// the effect.
type fault struct {
	group, name string
	steady      bool // happens only after one leader has led for steadyFor
	inflict     func(r *run) string
}

// In these faults, Redis may lose what it has confirmed.
const (
	redisKill = "Redis: kill -9"
	powerCut  = "Redis: power cut"
)

var faults = []fault{
	{ofNodes, "node: kill -9", false, (*run).killNode},
	{ofNodes, "node: SIGTERM", false, (*run).termNode},
	{ofNodes, "node: SIGSTOP", false, (*run).stopNode},
	{ofNodes, "node: leader stopped between reading and writing", false, (*run).stopReader},
	{ofNodes, "nodes: SIGSTOP of two", false, (*run).stopTwo},
	{ofApps, "application: kill -9", false, (*run).killApp},
	{ofApps, "application: SIGTERM", false, (*run).termApp},
	{ofApps, "application: SIGSTOP", false, (*run).stopApp},
	{ofRedis, redisKill, true, (*run).killRedis},
	{ofRedis, powerCut, true, (*run).cutRedis},
	{ofRedis, "Redis: restart", false, (*run).restartRedis},
	{ofRedis, "Redis: restart while the leader dies", false, (*run).restartRedisUnseen},
	{ofRedis, "Redis: SIGSTOP", false, (*run).stopRedis},
	{ofMySQL, "MySQL: kill -9", false, (*run).killMySQL},
	{ofMySQL, "MySQL: restart", false, (*run).restartMySQL},
	{ofMySQL, "MySQL: SIGSTOP", false, (*run).stopMySQL},
	{ofCache, "counters: repair", false, (*run).repairCounters},
	{ofCache, "counters: migration", false, (*run).migrateCounters},
	{ofCache, "counters: backlog", false, (*run).holdBinlog},
}

// inflict causes one fault of each group, then the others, and then all again in another order, until the time of the
// run is over. However slow the machine is, a long run has each fault once, and a short one has one of each group.
func (r *run) inflict() {
	r.t.Helper()
	faultsMin := groupsCount
	if r.o.For >= longRun {
		faultsMin = len(faults)
	}

	for round := 0; ; round++ {
		queue := r.order()
		for n := 0; len(queue) > 0; n++ {
			if (round > 0 || n >= faultsMin) && time.Since(r.began) >= r.o.For {
				return
			}
			among := queue
			if round == 0 && n < groupsCount {
				among = queue[:groupsCount-n] // do not skip a fault that waits for a steady leader: a short run could end without a fault of its group
			}
			next := slices.IndexFunc(among, func(f fault) bool { return !f.steady || r.steady() })
			if next < 0 {
				r.awaitSteady()
				n--
				continue
			}
			r.bring(queue[next])
			queue = slices.Delete(queue, next, next+1)
		}
	}
}

const groupsCount = 5

// order returns the faults in random order, beginning with one of each group.
func (r *run) order() []fault {
	var first, rest []fault
	seen := map[string]bool{}
	for _, i := range r.rng.Perm(len(faults)) {
		if f := faults[i]; seen[f.group] {
			rest = append(rest, f)
		} else {
			first, seen[f.group] = append(first, f), true
		}
	}
	return append(first, rest...)
}

func (r *run) bring(f fault) {
	r.t.Helper()
	r.rest(calmMin + r.some(calmMax-calmMin))
	r.noteImages()
	at := time.Since(r.began).Round(time.Millisecond)
	began := time.Now()
	effect := f.inflict(r)
	r.goOn()
	if f.name == redisKill || f.name == powerCut {
		r.losses = append(r.losses, period{began, time.Now()})
	}
	r.t.Logf("%s after %s: %s; all goes on after %s", f.name, at, effect, time.Since(r.began).Round(time.Millisecond))
	r.report.Faults[f.name]++
}

func (r *run) some(limit time.Duration) time.Duration {
	return time.Duration(r.rng.Int64N(int64(limit)))
}

// stopFor returns a random time for which something is stopped.
func (r *run) stopFor() time.Duration {
	if r.rng.IntN(2) == 0 {
		return zombieMin + r.some(zombieMax-zombieMin)
	}
	limit := stopMax
	if r.o.For < longRun {
		limit = stopShort
	}
	return stopMin + r.some(limit-stopMin)
}

// steady reports whether the leader has not changed for steadyFor.
func (r *run) steady() bool {
	r.t.Helper()
	if status, err := r.world.c.Status(); err != nil || status.Term != r.term {
		r.term, r.termed = status.Term, time.Now()
	}
	return time.Since(r.termed) >= steadyFor
}

// awaitSteady ends the run if no leader lasts. Its load would otherwise starve the other tests until the package times out.
func (r *run) awaitSteady() {
	r.t.Helper()
	for began := time.Now(); !r.steady(); r.rest(calmMin) {
		if time.Since(began) > 2*noticeIn {
			r.t.Fatalf("no leader has answered for %s in a row, and the term is %d; the nodes may lack CPU time", steadyFor, r.term)
		}
	}
}

// victim returns the leader half of the time, otherwise another node. before is the cluster's status as the leader
// reports it.
func (r *run) victim() (node *harness.Node, before api.Cluster) {
	r.t.Helper()
	leader, before := r.leader()
	if r.rng.IntN(2) == 0 {
		return leader, before
	}
	others := r.world.c.Others(leader)
	return others[r.rng.IntN(len(others))], before
}

func (r *run) leader() (*harness.Node, api.Cluster) {
	r.t.Helper()
	status := r.world.c.AwaitStatus("a leader", func(s api.Cluster) bool { return s.Leader != "" && s.Node == s.Leader })
	return r.world.c.Node(status.Leader), status
}

var errSameLeader = errors.New("it is not so yet")

// succeeded waits until another node reports a new leader in a later term, and describes the change. If gone did not
// lead, it does not wait.
func (r *run) succeeded(before api.Cluster, gone *harness.Node) string {
	r.t.Helper()
	if before.Leader != gone.ID {
		return gone.ID + " did not lead"
	}
	var now api.Cluster
	harness.Eventually(r.t, electWithin, fmt.Sprintf("another leader than %s in term %d", before.Leader, before.Term), func() error {
		for _, n := range r.world.c.Others(gone) {
			answer, err := r.world.c.Send(r.t.Context(), n, harness.Request{Method: http.MethodGet, Path: "/v1/cluster?consistency=stale"})
			if err == nil && answer.Into(&now) == nil && now.Term > before.Term && now.Leader != "" && now.Leader != before.Leader {
				return nil
			}
		}
		return errSameLeader
	})
	return fmt.Sprintf("%s leads in term %d after %s in term %d", now.Leader, now.Term, before.Leader, before.Term)
}

func (r *run) killNode() string {
	node, before := r.victim()
	node.Kill()
	return r.revive(node, before)
}

// revive starts a node that has ended, once another one leads, and describes the change of leader.
func (r *run) revive(node *harness.Node, before api.Cluster) string {
	effect := r.succeeded(before, node)
	r.rest(r.some(downMax))
	node.Start()
	r.world.c.AwaitReady(node)
	return effect
}

func (r *run) termNode() string {
	node, before := r.victim()
	node.Term()
	if code := node.Wait(); code != 0 {
		r.complain("%s exited with %d", node.ID, code)
	}
	effect := r.succeeded(before, node)
	r.rest(r.some(downMax))
	node.Start()
	r.world.c.AwaitReady(node)
	return effect
}

func (r *run) stopNode() string {
	node, before := r.victim()
	d := r.stopFor()
	node.Pause()
	defer node.Resume()
	r.rest(d)
	effect := "too short for another leader"
	if d >= deposesFor {
		effect = r.succeeded(before, node)
	}
	return fmt.Sprintf("%s stood still for %s: %s", node.ID, d.Round(time.Millisecond), effect)
}

// stopReader stops the leader while it waits for rows that MySQL holds back, and resumes it soon after another node
// leads. The old leader then has old rows, and may still write them.
func (r *run) stopReader() string {
	leader, before := r.leader()
	r.world.mysql.FreezeMySQL()
	r.rest(readFor)
	leader.Pause()
	defer leader.Resume()
	r.world.mysql.ThawMySQL()
	effect := r.succeeded(before, leader)
	r.rest(r.some(writeFor))
	return effect
}

// stopTwo stops two nodes. Without a quorum, no event is accepted until they continue.
func (r *run) stopTwo() string {
	d := outageMin + r.stopFor()
	nodes := r.rng.Perm(len(r.world.c.Nodes))[:2]
	for _, n := range nodes {
		node := r.world.c.Nodes[n]
		node.Pause()
		defer node.Resume()
	}
	r.rest(d)
	return fmt.Sprintf("two nodes stood still for %s", d.Round(time.Millisecond))
}

func (r *run) app() *instance { return r.apps[r.rng.IntN(len(r.apps))] }

func (r *run) killApp() string {
	a := r.app()
	effect := fmt.Sprintf("%s died in life %d", a.name, a.life)
	r.signal(a, syscall.SIGKILL)
	a.Wait(r.t, exitWithin)
	return effect
}

func (r *run) termApp() string {
	a := r.app()
	life := a.life
	r.signal(a, syscall.SIGTERM)
	return fmt.Sprintf("%s ended life %d with code %d", a.name, life, r.ended(a))
}

func (r *run) stopApp() string {
	a := r.app()
	d := r.stopFor()
	life := a.life
	r.signal(a, syscall.SIGSTOP)
	limit := time.NewTimer(d)
	defer limit.Stop()
	<-limit.C
	r.signal(a, syscall.SIGCONT)
	return fmt.Sprintf("%s stood still for %s in life %d", a.name, d.Round(time.Millisecond), life)
}

// Log messages of a leader about a target that was restarted or replaced.
const (
	saidAgain = "the target may have lost writes; they are repeated"
	saidNeed  = "the target may have lost writes that are too old to replay; its caches need reconciliation"
	saidNone  = "the target was replaced or restarted, and lost no writes"
)

// redisReturns ends Redis, starts it again, and waits until a leader has noticed.
func (r *run) redisReturns(end func() string) string {
	r.t.Helper()
	again, need, none := r.world.said(saidAgain), r.world.said(saidNeed), r.world.said(saidNone)
	effect := end()
	r.rest(r.some(downMax))
	r.world.redis.Start()
	harness.Eventually(r.t, noticeIn, "a leader to notice that Redis is another one", func() error {
		r.tend()
		switch {
		case r.world.said(saidAgain) > again:
			effect += "; what may be lost was written again"
			r.report.Redelivered++
		case r.world.said(saidNeed) > need:
			effect += "; all mappings need reconciliation"
			r.report.Needs++
		case r.world.said(saidNone) > none:
			effect += "; nothing was lost"
		default:
			return errSameLeader
		}
		return nil
	})
	return effect
}

func (r *run) killRedis() string {
	return r.redisReturns(func() string {
		r.world.redis.Kill()
		return "killed"
	})
}

// cutRedis kills Redis and cuts the last writes off its file. Before, it reads the whole file for the final check.
func (r *run) cutRedis() string {
	return r.redisReturns(func() string {
		path, kept := r.world.tail()
		d := loseMin + r.some(loseMax-loseMin)
		r.rest(d)
		r.world.redis.Kill()
		_, size := r.world.tail()
		if size <= kept {
			r.complain("nothing was written to Redis in %s", d)
		}
		r.lives = append(r.lives, r.readLife(r.world.aof()))
		if err := os.Truncate(path, kept); err != nil {
			r.t.Fatal(err)
		}
		return fmt.Sprintf("the last %s, %d bytes, are lost", d.Round(time.Millisecond), size-kept)
	})
}

func (r *run) restartRedis() string {
	return r.redisReturns(func() string {
		r.world.redis.Stop()
		return "stopped in order"
	})
}

// restartRedisUnseen restarts Redis and kills the leader meanwhile. The next leader has no memory of what was written.
func (r *run) restartRedisUnseen() string {
	leader, before := r.leader()
	effect := r.redisReturns(func() string {
		leader.Kill()
		r.world.redis.Stop()
		return r.succeeded(before, leader)
	})
	leader.Start()
	r.world.c.AwaitReady(leader)
	return effect
}

func (r *run) stopRedis() string {
	d := r.stopFor()
	r.world.redis.Freeze()
	defer r.world.redis.Thaw()
	r.rest(d)
	return fmt.Sprintf("stood still for %s", d.Round(time.Millisecond))
}

// mysqlReturns ends MySQL, starts it again, and waits until it answers.
func (r *run) mysqlReturns(end func()) string {
	r.t.Helper()
	end()
	r.rest(r.some(downMax))
	began := time.Now()
	r.world.mysql.StartMySQL()
	harness.Eventually(r.t, harness.ReadyWithin, "the database to answer", func() error {
		_, err := r.world.db.ExecContext(r.t.Context(), flushEach)
		return err
	})
	return fmt.Sprintf("answers %s after it was started", time.Since(began).Round(time.Millisecond))
}

func (r *run) killMySQL() string    { return r.mysqlReturns(r.world.mysql.KillMySQL) }
func (r *run) restartMySQL() string { return r.mysqlReturns(r.world.mysql.StopMySQL) }

func (r *run) stopMySQL() string {
	d := r.stopFor()
	r.world.mysql.FreezeMySQL()
	defer r.world.mysql.ThawMySQL()
	r.rest(d)
	return fmt.Sprintf("stood still for %s", d.Round(time.Millisecond))
}

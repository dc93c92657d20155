package browser

import (
	"os"
	"testing"

	_ "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

func TestMain(m *testing.M) { os.Exit(checks.Main(m)) }

func TestLong_PageWorksInChromium(t *testing.T) {
	r := checks.Begin(t)
	w := newWorld(r)
	check := func(name string, f func(harness.T)) {
		r.Check(name, func(t harness.T) {
			f(t)
			if messages := w.messages(); len(messages) > 0 {
				t.Errorf("the console has %q", messages)
			}
		})
	}
	check("an empty cluster says how to begin", w.empty)
	w.populate(r)
	check("a wrong cached value is found and fixed, and a masked column stays masked", w.wrongValue)
	check("the card of a repair that awaits approval leads to that approval", w.approval)
	check("a deletion shows its keys by pages, asks first and does what it says, also after a change of leader", w.deletion)
	check("a cache is added: a table is chosen, its plan is changed and confirmed", w.addCache)
	check("a cache's screen names the rows that fail, and who has paused it", w.failingRows)
	check("a cache that a file declares is changed and removed", w.changesAndRemovesCache)
	check("a plan shows its obstacles, and says that triggers need a command", w.obstaclesAndTriggers)
	check("an application's own cache is adopted", w.adoptCache)
	check("a cache has charts of its changes and its delay", w.chartsOfCache)
	check("a stuck rollout is explained in the words of quiesce why", w.stuckRollout)
	check("a command in a sentence looks like one, and long lists have a filter", w.commandsAndFilters)
	check("a lock is revoked, and updates keep a half-typed reason", w.revoke)
	check("markup or a command in a name stays text, also in an update", w.markup)
	r.Check("a node signs a token in, which then sees only its names", w.signIn)
	r.Check("behind a proxy with a path prefix, a sign-in keeps the linked screen, and its end closes it", w.behindProxy)
	check("missing and failing backups show in the overview", w.backups)
	check("a list of 100,000 locks is paged", w.manyLocks)
	check("the open page survives the leader's death, and the loss of the majority", w.deaths)
	r.Check("the page says when its server is gone", w.serverGone) // the browser logs each failed connection
	r.Figures["screenshots"] = w.shots
	r.Logf("the screenshots are in %s", w.folder)
}

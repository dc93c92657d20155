package lifecycle

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// limitCase is an ordinary event on the table items, which has the write-through cache "written" and the adopted cache "adopted".
// Afterwards, the keys of the changed rows must be correct behind a true barrier, and no other key may be gone. A person may be needed only
// after a gap, to say that the planted keys are not those of deleted rows.
type limitCase struct {
	name   string
	schema []string
	change []string // on one connection

	keys    []string // the columns that have a template each; default: id
	rows    string   // selects those columns, and a text that the row's value must contain; default: plainRows
	flags   string   // of both caches
	mariaDB bool     // only there
	way     string   // "" for each

	isBulk         bool // it is also played 20 ms away from MySQL
	isMigration    bool // it is also played while the only node is stopped, and may invalidate the keys of all rows
	onlyStopped    bool
	isCheckedFirst bool // capture is paused until the mapping has the new columns, and the node has started once more
	losesRows      bool // the log does not name them, so the repair asks about the keys without a row
	onlyAdopted    bool // Quiesce writes no key for such a row
	everyDay       bool // the full tier plays it too
}

const (
	plainRows = `SELECT id, CONCAT('"v":', v) FROM items`

	distance = 20 * time.Millisecond
)

// setting is how a case is played.
type setting struct{ isStopped, isFar bool }

func limitTrials() (all []trial) {
	for _, c := range limitCases() {
		add := func(suffix string, how setting) {
			all = append(all, trial{name: "limit: " + c.name + suffix, way: c.way, own: true, play: func(s *scene) string { return c.play(s, how) }})
		}
		if !c.onlyStopped {
			add("", setting{})
		}
		if c.isMigration {
			add(", while the node is stopped", setting{isStopped: true})
		}
		if c.isBulk {
			add(", far away", setting{isFar: true})
		}
	}

	return append(all,
		trial{name: "limit: a pipeline applies the file after a change to bytes", own: true, play: pipelineAfterChangeToBytes},
		trial{name: "limit: a pipeline applies the file after a change of case", way: api.WayBinlog, own: true, play: pipelineAfterChangeOfCase},
		trial{name: "limit: a trigger cuts a long key", way: api.WayTrigger, own: true, play: triggerCutsLongKey},
		trial{name: "limit: the advice after a text key has become a number", own: true, play: adviceAfterTextKey},
		trial{name: "limit: a list nears its maximum", way: api.WayBinlog, own: true, play: listNearsMaximum})
}

func TestLimit_CostsNoOtherKey(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	plays := map[string]func(*scene) string{"a pipeline": pipelineAfterChangeToBytes, "a long list": listNearsMaximum}
	for _, c := range limitCases() {
		if c.everyDay {
			plays[c.name] = func(s *scene) string { return c.play(s, setting{}) }
		}
	}

	for name, play := range plays {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			play(&scene{t: t, table: "unused", world: &world{way: api.WayBinlog}})
		})
	}
}

// beginAlone gives the scene one node of its own, which may be that of an earlier commit.
func (s *scene) beginAlone() {
	s.moveToWorld(newWorld(s.t, s.way, 1, withNodesOf(s.t.(*testing.T))))
}

// session runs statements on one connection. The table numbers has the column n with the values 1 to 1,000.
func (s *scene) session(statements ...string) {
	db := services.Open(s.t, s.pair.MySQLAdminDSN)
	db.SetMaxOpenConns(1)
	services.ExecAll(s.t, db, append([]string{"USE " + database}, statements...)...)
}

func (c limitCase) play(s *scene, how setting) string {
	s.beginAlone()
	if c.mariaDB && !s.isMariaDB() {
		s.t.(*testing.T).Skip("only MariaDB can play this case")
	}

	s.session("SET GLOBAL max_allowed_packet = 128 * 1024 * 1024")
	s.session(append([]string{"CREATE TABLE numbers (n INT PRIMARY KEY)",
		"INSERT INTO numbers WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < 1000) SELECT n FROM r"}, c.schema...)...)
	before := c.rowsByKey(s)
	c.addCaches(s, before)

	if c.isCheckedFirst {
		s.quiesce("outbox pause --source main", 0)
	}
	if how.isStopped {
		s.cluster.Nodes[0].Term()
		s.cluster.Nodes[0].Wait()
	}
	if how.isFar {
		s.source.Delay(distance)
	}
	s.forgetPeakMemory()
	s.session(c.change...)
	began := time.Now()
	if how.isStopped {
		s.cluster.Nodes[0].Start()
		s.cluster.AwaitReady()
	}

	if c.isCheckedFirst {
		s.cluster.Nodes[0].AwaitOutput(`msg="a cached table has changed; the cache still works" node=n1 mapping=adopted`, time.Minute)
		s.cluster.Nodes[0].Kill()
		s.session("ALTER TABLE items DROP other", "ALTER TABLE items ADD other BIGINT") // the mapping then differs from the table again
		s.cluster.Nodes[0].Start()
		s.cluster.AwaitReady()
		s.quiesce("outbox resume --source main", 0)
	}

	// Triggers cannot tell a rebuilt table from a truncated one.
	hasGap := c.losesRows || (c.isMigration && s.way == api.WayTrigger)
	wasAsked := hasGap && s.answerAfterGap()
	isCurrent := s.awaitWithoutPerson()
	s.checkPlanted()
	if !isCurrent {
		if !c.isMigration {
			s.t.Errorf("a person is needed without a migration:\n%s", s.printing("why")())
		}
		return reported
	}
	s.t.Logf("the barrier was true after %s; %s", time.Since(began).Round(100*time.Millisecond), s.peakMemory())

	outcome := c.judge(s, before, c.rowsByKey(s))
	if wasAsked && outcome == healed {
		return reported
	}
	return outcome
}

// answerAfterGap answers the questions of the adopted cache, until it is current or waits for a repair by a person. It reports whether
// there was a question.
func (s *scene) answerAfterGap() (wasAsked bool) {
	s.t.Helper()
	harness.Eventually(s.t, caseMax, "the adopted cache to become current", func() error {
		if s.try("cache wait adopted --within 2s").Code == 0 {
			return nil
		}

		cache := s.statusOf("adopted")
		if cache.Reason == api.CacheAwaitsApproval {
			s.answerQuestion(cache)
			wasAsked = true
		} else if s.isHeldByRebuild("adopted") {
			return nil
		}
		return fmt.Errorf("the status is %+v", cache)
	})
	return wasAsked
}

func (c limitCase) keyColumns() []string {
	if c.keys == nil {
		return []string{"id"}
	}
	return c.keys
}

// rowsByKey returns the text that each row's value must contain, by each key of the row without the name of its cache.
func (c limitCase) rowsByKey(s *scene) map[string]string {
	query := cmp.Or(c.rows, plainRows)
	values := s.texts(query, len(c.keyColumns()))

	rows := map[string]string{}
	for i, column := range c.keyColumns() {
		for row, part := range s.texts(query, i) {
			rows[":"+column+":"+part] = values[row]
		}
	}
	return rows
}

func (c limitCase) addCaches(s *scene, rows map[string]string) {
	templates := ""
	for _, column := range c.keyColumns() {
		templates += fmt.Sprintf(" --key 'adopted:%s:{%[1]s}'", column)
	}

	for keys := range slices.Chunk(slices.Collect(maps.Keys(rows)), 10_000) {
		_, err := services.GoRedis(s.redis).Pipelined(s.t.Context(), func(p redis.Pipeliner) error {
			for _, key := range keys {
				p.Set(s.t.Context(), "adopted"+key, "opaque", time.Hour)
			}
			return nil
		})
		if err != nil {
			s.t.Fatal(err)
		}
	}
	s.quiesce("cache adopt items --name adopted --no-schedule "+templates+" "+c.flags, 0)
	s.plant(bystanders.Template{Text: "adopted:" + c.keyColumns()[0] + ":{column}", Numeric: true, Row: "opaque"})

	if !c.onlyAdopted {
		s.quiesce(fmt.Sprintf("cache add written --table items --key 'written:%s:{%[1]s}' --columns v --no-schedule %s", c.keyColumns()[0], c.flags), 0)
	}
	s.quiesce("cache wait", 0)
}

// awaitWithoutPerson waits until all barriers are true, and fails as soon as a cache asks for a person. It returns false in the one case
// in which that is a stated limit.
func (s *scene) awaitWithoutPerson() bool {
	s.t.Helper()
	for began := time.Now(); s.run(s.t, "quiesce cache wait --within 5s").Code != 0; {
		status := s.printing("cache status -o json")()
		asksPerson := slices.ContainsFunc([]string{api.CacheAwaitsApproval, api.CacheTableChanged, api.CacheChangesMissed, api.CacheDeadLetters},
			func(reason string) bool { return strings.Contains(status, `"`+reason+`"`) })
		if asksPerson && s.isHeldByRebuild("adopted") {
			return false
		}
		if asksPerson || time.Since(began) > caseMax {
			s.t.Fatalf("the caches do not become current by themselves:\n%s", s.printing("why")())
		}
	}
	return true
}

// isHeldByRebuild reports whether an adopted cache asks for a repair, because triggers cannot tell a rebuilt table from a truncated one.
// MySQL rebuilds a table to move a column.
func (s *scene) isHeldByRebuild(cache string) bool {
	if s.way != api.WayTrigger {
		return false
	}

	why := s.printing("why cache/" + cache)()
	return strings.Contains(why, "truncated, restored or rebuilt") && strings.Contains(why, "quiesce cache repair "+cache)
}

func (s *scene) forgetPeakMemory() {
	if node := s.cluster.Nodes[0]; node.Running() {
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", node.PID()), []byte("5"), 0o600) // only Linux has the file
	}
}

// peakMemory describes the most memory that the node has had since then, where the system tells that.
func (s *scene) peakMemory() string {
	status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.cluster.Nodes[0].PID()))
	return strings.Join(strings.Fields(regexp.MustCompile(`VmHWM.*`).FindString(string(status))), " ")
}

func (c limitCase) judge(s *scene, before, after map[string]string) string {
	all := maps.Clone(before)
	maps.Copy(all, after)
	if maps.Equal(before, after) {
		s.t.Error("the case has changed no row")
	}

	var stale, lost []string
	for keys := range slices.Chunk(slices.Collect(maps.Keys(all)), 10_000) {
		adopted, written := s.valuesOf("adopted", keys), s.valuesOf("written", keys)
		for i, key := range keys {
			want, exists := after[key]
			isChanged := before[key] != want
			if isChanged && adopted[i] != "" {
				stale = append(stale, "adopted"+key)
			}
			if !isChanged && adopted[i] == "" && !c.isMigration {
				lost = append(lost, "adopted"+key)
			}
			if !c.onlyAdopted && (exists != (written[i] != "") || !strings.Contains(written[i], want)) {
				stale = append(stale, "written"+key)
			}
		}
	}

	if len(lost) > 0 {
		s.t.Errorf("%d keys of unchanged rows are gone, such as %.80s", len(lost), lost[0])
	}
	if len(stale) > 0 {
		s.t.Errorf("%d keys are stale behind a true barrier, such as %.80s", len(stale), stale[0])
		return silentlyWrong
	}
	return healed
}

// valuesOf returns "" for an absent key.
func (s *scene) valuesOf(cache string, keys []string) (values []string) {
	var names []string
	for _, key := range keys {
		names = append(names, cache+key)
	}

	found, err := services.GoRedis(s.redis).MGet(s.t.Context(), names...).Result()
	if err != nil {
		s.t.Fatal(err)
	}
	for _, value := range found {
		text, _ := value.(string)
		values = append(values, text)
	}
	return values
}

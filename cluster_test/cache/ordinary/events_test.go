package ordinary

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// event is something that happens on an ordinary day. Each can happen any number of times.
type event struct {
	name string
	play func(d *day)

	repairs  []string // the caches that lose something, or that a person has asked to repair or to backfill
	migrates []string // the caches whose own tables are altered, and whose barriers are counted apart
	pauses   string   // the cache that a person has paused
	asks     string   // the cache whose repair cannot know whether the planted keys have had rows, and asks a person
	outage   bool     // barriers cannot be true before it has ended
	ofBlog   bool     // the shop should not notice it
	once     bool     // each of the repairs may happen only once
	slow     bool     // it belongs to the test of maintenance
}

// migrated has the caches of the tables that migrate alters.
var migrated = []string{"orders", "posts", "accounts", "visits"}

var events = []event{
	{name: "migration by GORM", play: (*day).migrateLikeGORM, migrates: migrated},
	{name: "migration by Rails", play: (*day).migrateLikeRails, migrates: migrated},
	{name: "migration by Django", play: (*day).migrateLikeDjango, migrates: migrated},
	{name: "migration by Laravel", play: (*day).migrateLikeLaravel, migrates: migrated},
	{name: "migration without nodes", play: (*day).migrateWithoutNodes, outage: true, repairs: []string{"posts", "comments"}, once: true, slow: true},
	{name: "conversion to utf8mb4", play: (*day).convertToUnicode, repairs: []string{"members", "posts", "comments"}, once: true, slow: true},
	{name: "pt-online-schema-change", play: (*day).changeSchemaOnline, repairs: []string{"members", "comments"}, asks: "members", once: true, slow: true},
	{name: "changed type", play: (*day).changeType, repairs: []string{"prices"}, slow: true},
	{name: "dropped column", play: (*day).dropColumn, repairs: []string{"prices"}, slow: true},
	{name: "large cascade into sets", play: (*day).cascadeIntoSets, repairs: []string{"shelves"}, outage: true, slow: true},
	{name: "cascade in a rolling restart", play: (*day).cascadeDuringRestart, repairs: []string{"replies"}, outage: true, slow: true},
	{name: "table swap beside absences", play: (*day).swapBesideAbsences, repairs: []string{"baskets"}, slow: true},
	{name: "retention job", play: (*day).dropOldPartition, repairs: []string{"notices"}, once: true, slow: true},
	{name: "reboot of everything", play: (*day).reboot, outage: true, slow: true},
	{name: "partitions and table options", play: (*day).maintainTables, migrates: append(migrated, "products")},
	{name: "migration of all shards", play: (*day).migrateShards, migrates: []string{"visits"}},
	{name: "log rotation", play: func(d *day) { d.exec("FLUSH BINARY LOGS") }},
	{name: "FLUSH TABLES", play: func(d *day) { d.exec("FLUSH TABLES") }},
	{name: "dump", play: (*day).dump},
	{name: "restart of each node", play: (*day).restartNodes, outage: true},
	{name: "restart of MySQL", play: (*day).restartMySQL, outage: true},
	{name: "restart of Redis with its dump", play: (*day).restartRedis, outage: true},
	{name: "restart of Redis, empty", play: (*day).restartRedisEmpty, outage: true, repairs: []string{"orders", "comments", "notices"}},
	{name: "deploy", play: (*day).deploy},
	{name: "deploy of a changed struct", play: (*day).deployChangedStruct},
	{name: "hot key", play: func(d *day) { d.readHotKey(d.shop) }},
	{name: "bulk update", play: (*day).updateInBulk, outage: true},
	{name: "odd rows", play: (*day).writeOddRows},
	{name: "blog adds and removes a cache", play: (*day).addAndRemoveCache, ofBlog: true, repairs: []string{"drafts"}},
	{name: "blog pauses a cache", play: (*day).pauseCache, ofBlog: true, pauses: "posts"},
	{name: "blog repairs a cache", play: (*day).repairCache, ofBlog: true, repairs: []string{"tags"}, asks: "tags"},
}

// migrate runs statements on one table of each kind of cache. In them, @ stands for the table, and $ for a number that rises with each
// migration.
func (d *day) migrate(statements ...string) {
	d.migrations++
	for _, table := range []string{"orders", "posts", "accounts", "visits_1"} {
		for _, statement := range statements {
			d.exec("%s", strings.NewReplacer("@", table, "$", fmt.Sprint(100+d.migrations)).Replace(statement))
		}
	}
}

func (d *day) migrateLikeGORM() {
	d.states += fmt.Sprintf(",'s%d'", d.migrations)
	d.migrate("ALTER TABLE `@` MODIFY COLUMN `title` varchar($) CHARACTER SET utf8mb4 DEFAULT 'lamp'",
		"ALTER TABLE `@` MODIFY COLUMN `state` enum('new','old'"+d.states+") DEFAULT 'new'",
		"ALTER TABLE `@` ADD `note_$` longtext")
}

func (d *day) migrateLikeRails() {
	d.migrate("ALTER TABLE `@` CHANGE `stock` `stock` bigint DEFAULT 1 NOT NULL",
		"ALTER TABLE `@` ADD `archived_at_$` datetime(6)",
		"CREATE INDEX `index_@_on_archived_at_$` ON `@` (`archived_at_$`)")
}

func (d *day) migrateLikeDjango() {
	d.migrate("ALTER TABLE `@` MODIFY `id` bigint AUTO_INCREMENT NOT NULL",
		"ALTER TABLE `@` MODIFY `price` numeric(12, 2) NULL",
		"ALTER TABLE `@` ADD COLUMN `flag_$` bool DEFAULT b'0' NOT NULL",
		"ALTER TABLE `@` ALTER COLUMN `flag_$` DROP DEFAULT")
}

func (d *day) migrateLikeLaravel() {
	d.migrate("alter table `@` add `a_$` int not null default '0' after `n`",
		"alter table `@` add `b_$` varchar(255) null after `n`",
		"alter table `@` add `c_$` timestamp null after `n`",
		"alter table `@` modify `a_$` bigint not null default '0'")
}

func (d *day) maintainTables() {
	d.migrate("ALTER TABLE @ AUTO_INCREMENT=$00000", "ALTER TABLE @ ROW_FORMAT=DYNAMIC", "ALTER TABLE @ ADD COLUMN (y$ INT, z$ INT)")

	end := 1_000_000 + 10*d.migrations
	d.exec("ALTER TABLE products ADD PARTITION (PARTITION p%d VALUES LESS THAN (%[1]d))", end)
	d.exec("ALTER TABLE products REORGANIZE PARTITION p%d INTO (PARTITION p%d VALUES LESS THAN (%[2]d), PARTITION p%[1]d VALUES LESS THAN (%[1]d))",
		end, end-1)
}

func (d *day) migrateShards() {
	d.migrations++
	for shard := range d.shards {
		d.exec("ALTER TABLE visits_%d ADD referrer_%d VARCHAR(20)", shard, d.migrations)
	}
}

func (d *day) dump() {
	program := "mysqldump"
	if d.isMariaDB() {
		program = "mariadb-dump"
	}
	database := services.Value[string](d, d.db, "SELECT DATABASE()")
	services.RunTool(d, d.pair.MySQLAdminDSN, "", services.DumpProgram(d, program), "--single-transaction", "--flush-logs", database)
}

func (d *day) restartNodes() {
	leader := d.cluster.Leader()
	for _, n := range append(d.cluster.Others(leader), leader) {
		n.Term()
		n.Wait()
		n.Start()
		d.cluster.AwaitWhole()
	}
}

func (d *day) restartMySQL() {
	d.pair.StopMySQL()
	d.pair.StartMySQL()
}

// restartRedis lets Redis save when it stops, as it does by default.
func (d *day) restartRedis() {
	d.redis.Do("CONFIG", "SET", "save", "3600 1")
	d.redis.Stop()
	d.redis.Start()
	d.must(os.Remove(filepath.Join(d.redis.Dir, "dump.rdb")))
}

func (d *day) restartRedisEmpty() {
	d.redis.Stop()
	d.redis.Start()
	d.storeColdKeys()
	d.plantBystanders()
}

func (d *day) deploy() {
	d.quiesce("apply --yes -f shop.yaml")
	former := d.shop
	d.shop = d.startInstance("shop")
	former.stop()
}

func (d *day) deployChangedStruct() {
	former := d.shop
	d.release++
	d.shop = d.startInstance("shop")
	d.readHotKey(former, d.shop)
	former.stop()
}

// readHotKey lets many readers ask for the front page while the articles change. Each change may cost each instance a load, and
// two more for its delayed invalidations, which come after half a second and after ten seconds.
func (d *day) readHotKey(instances ...*instance) {
	changesSoFar := func() int64 { return services.Value[int64](d, d.db, "SELECT SUM(n) FROM articles") }
	before := changesSoFar()
	d.frontLoads.Store(0)

	var readers []func()
	for _, in := range slices.Repeat(instances, 10) {
		readers = append(readers, func() { _, _ = in.front(d.Context(), 1) }) // the last read is checked
	}
	stop := repeat(d.every/10, readers...)
	time.Sleep(time.Second + d.linger/3)
	stop()

	const spare = 5 // for the first load, the self-check, and changes that were on their way
	committed := changesSoFar()
	if loads, limit := d.frontLoads.Load(), int64(len(instances))*(3*(committed-before)+spare); loads > limit {
		d.Errorf("the hot key was loaded %d times for %d changes, want at most %d", loads, committed-before, limit)
	}
	if d.client.Barrier(d.Context(), "articles") != nil {
		return
	}
	for _, in := range instances {
		if got, err := in.front(d.Context(), 1); err != nil || got < committed {
			d.count(func(h *harm) {
				h.staleReads++
				h.note("the front page had the sum %d after a true barrier, want at least %d: %v", got, committed, err)
			})
		}
	}
}

func (d *day) updateInBulk() {
	d.exec("UPDATE products SET n = n + 1 WHERE id >= %d", d.products/2)
}

// writeOddRows inserts, updates and deletes rows whose keys are cached, and checks that each key is invalidated.
func (d *day) writeOddRows() {
	for _, name := range []string{"page_size", "_", "", "50% {off}", "bob\t\n", strings.Repeat("語", 180), strings.Repeat("🚲", 255)} {
		key := "setting_" + name + "_7"
		for _, statement := range []string{"INSERT INTO settings (name, uid) VALUES (?, 7)", "UPDATE settings SET n = n + 1 WHERE name = ?",
			"DELETE FROM settings WHERE name = ?"} {
			d.store(key)
			services.Exec(d, d.db, statement, name)

			if d.client.Barrier(d.Context(), "settings") == nil && d.redis.Do("EXISTS", key) == int64(1) {
				d.count(func(h *harm) {
					h.staleReads++
					h.note("%.40s is still there after a true barrier", key)
				})
			}
		}
		d.redis.Do("DEL", key)
	}
}

func (d *day) addAndRemoveCache() {
	d.quiesce("cache add drafts")
	d.quiesce("cache rm drafts --keys")
}

func (d *day) pauseCache() {
	d.quiesce("outbox pause --mapping posts")
	time.Sleep(d.every + d.linger)
	d.quiesce("outbox resume --mapping posts")
}

// repairCache uses a cache without cold keys. The repair deletes its unreadable values as asked, and repeats that during later events.
func (d *day) repairCache() {
	for id := range coldRows {
		d.store(fmt.Sprint("tags:", id+1))
	}

	const exitAwaitsApproval = 65 // the keys of the bystanders have no row
	d.operator.Run(d, "quiesce cache repair --yes tags").Want(d, exitAwaitsApproval)
}

package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/bench/load"
	"github.com/quiescehq/quiesce/bench/system"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// The parts in this file have one turn each.

const (
	restWindows = 3

	farTrip     = 40 * time.Millisecond // so long that all else hardly counts
	loneChanges = 25
	loneRate    = 3 // a second

	largeRows  = 400
	largeBytes = 1 << 20
	largeBurst = 20 // rows of one statement
)

// counts has running totals of both servers.
type counts struct{ statements, connections, redisCommands, redisInfos, redisConnections int }

func (b *bench) count(ctx context.Context) (c counts, err error) {
	info, err := b.servers.Cache.InfoMap(ctx, "stats", "commandstats").Result()
	if err != nil {
		return c, err
	}
	var errs [5]error
	infos, _, _ := strings.Cut(strings.TrimPrefix(info["Commandstats"]["cmdstat_info"], "calls="), ",")
	c.redisInfos, errs[0] = strconv.Atoi(infos)
	c.redisCommands, errs[1] = strconv.Atoi(info["Stats"]["total_commands_processed"])
	c.redisConnections, errs[2] = strconv.Atoi(info["Stats"]["total_connections_received"])
	c.connections, errs[3] = b.servers.Status(ctx, "Connections")
	c.statements, errs[4] = b.servers.Status(ctx, questions)
	return c, errors.Join(errs[:]...)
}

// measureRest measures three nodes with eight caches while nothing changes.
func (b *bench) measureRest(t harness.T) error {
	ctx := t.Context()
	if err := b.servers.Cache.FlushAll(ctx).Err(); err != nil {
		return err
	}
	c, err := b.startCluster(t, caches{})
	if err != nil {
		return err
	}
	// In their first turns, the spot checks divide the tables.
	if err := errors.Join(load.Wait(ctx, restWindows*b.window), b.servers.AwaitQuiet(ctx, b.Say)); err != nil {
		return err
	}
	before, err := b.count(ctx)
	if err != nil {
		return err
	}
	stop := c.Profiles(b.Profiles, partIdle)
	used, began := b.servers.Watch(c.PIDs()...), time.Now()
	interrupted := load.Wait(ctx, restWindows*b.window)
	seconds := time.Since(began).Seconds()
	own, mysql, _, unmeasured := used()
	stop()
	after, uncounted := b.count(ctx)
	if err := errors.Join(interrupted, unmeasured, uncounted); err != nil {
		return err
	}
	b.Text("\nat rest, with eight caches\t")
	for _, x := range []struct {
		name, label string
		total       float64
	}{
		{"idle_statements_per_s", "statements a second", float64(after.statements - before.statements - 2)}, // two are those of count
		{"idle_connections_per_s", "new connections to MySQL a second", float64(after.connections - before.connections)},
		{"idle_mysql_percent", "MySQL, % of a core", 100 * mysql},
		{"idle_nodes_percent", "three nodes, % of a core", 100 * own},
		{"idle_redis_commands_per_s", "commands to Redis a second", float64(after.redisCommands - before.redisCommands - 1)},
		{"idle_redis_infos_per_s", "INFO a second", float64(after.redisInfos - before.redisInfos - 1)},
		{"idle_redis_connections_per_s", "new connections to Redis a second", float64(after.redisConnections - before.redisConnections)},
	} {
		b.Figures[x.name] = x.total / seconds
		b.Text("%s\t%.2f", x.label, b.Figures[x.name])
	}
	return nil
}

// measureTrips counts the round trips to a distant MySQL that pass between a commit and its arrival in Redis.
func (b *bench) measureTrips(t harness.T) (err error) {
	ctx := t.Context()
	if err := b.servers.Cache.FlushAll(ctx).Err(); err != nil {
		return err
	}
	if _, err := b.startCluster(t, caches{tables: []string{"customers"}, toMySQL: farTrip}); err != nil {
		return err
	}
	arrivals, err := b.servers.Listen(ctx, "customers:", 1, loneChanges)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, arrivals.Close(ctx)) }()
	committed := make([]time.Time, loneChanges)
	err = load.Paced(ctx, loneChanges, loneRate, func(ctx context.Context, k int) error {
		err := b.servers.Exec(ctx, fmt.Sprintf("UPDATE customers SET spent = spent + 1 WHERE id = %d", k+1))
		committed[k] = time.Now()
		return err
	})
	if err != nil {
		return err
	}
	lag, err := arrivals.Since(ctx, committed)
	if err != nil {
		return err
	}
	b.Figures["mysql_round_trips"] = float64(lag.P50) / float64(farTrip)
	b.Text("\na lone change, with %s to MySQL\t%.0f ms, or %.2f round trips", farTrip, load.P50Ms(lag), b.Figures["mysql_round_trips"])
	return nil
}

// measureLargeRows reports the most memory that the leader needs to backfill and follow large rows. They change one at a time, in
// bursts, and all in one statement.
func (b *bench) measureLargeRows(t harness.T) error {
	ctx := t.Context()
	err := errors.Join(b.servers.Cache.FlushAll(ctx).Err(),
		b.servers.Exec(ctx, "CREATE TABLE files (id INT PRIMARY KEY, version INT NOT NULL, content LONGTEXT NOT NULL)"),
		b.servers.Exec(ctx, "INSERT INTO files SELECT n, 1, REPEAT('x', ?) FROM numbers WHERE n <= ?", largeBytes, largeRows))
	if err != nil {
		return err
	}
	c, err := b.startCluster(t, caches{tables: []string{"files"}})
	if err != nil {
		return err
	}
	defer c.Profiles(b.Profiles, partLarge)()
	for _, rows := range []int{1, largeBurst, largeRows} {
		peak, err := system.PeakResident(c.PID(c.Leader()))
		if err != nil {
			return err
		}
		b.Say("  the leader has had %.0f MB; changing %d at a time", float64(peak)/1e6, rows)
		for first := 1; first <= largeRows; first += rows {
			if err := b.servers.Exec(ctx, "UPDATE files SET version = version + 1 WHERE id BETWEEN ? AND ?", first, first+rows-1); err != nil {
				return err
			}
		}
		if err := c.awaitCurrent(ctx); err != nil {
			return err
		}
	}
	wrong, err := c.wrongKeys(ctx)
	peak, unmeasured := system.PeakResident(c.PID(c.Leader()))
	if err := errors.Join(err, unmeasured); err != nil {
		return err
	}
	b.Figures["large_rows_leader_mb"], b.Figures["large_rows_wrong_keys"] = float64(peak)/1e6, float64(wrong)
	b.Text("\n%d rows of 1 MB\tat most %.0f MB in the leader, and %d wrong keys", largeRows, float64(peak)/1e6, wrong)
	return nil
}

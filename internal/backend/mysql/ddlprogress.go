package mysql

import (
	"context"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// The server counts a statement when it begins, but its effect appears when it ends. The list of sessions tells which ones have not ended.
// Neither query opens a table, so both are quick and wait for no lock.

// DDLCount counts the DDL statements of a whole server that can make a cache miss changes.
type DDLCount struct {
	Tables   int // can remove rows without firing a trigger, or put another table in the place of one
	Triggers int // can drop or replace a trigger
}

// Minus returns the difference of two counts.
func (n DDLCount) Minus(other DDLCount) DDLCount {
	return DDLCount{Tables: n.Tables - other.Tables, Triggers: n.Triggers - other.Triggers}
}

// triggerDDL has the server's counters for DDLCount.Triggers. MariaDB's CREATE OR REPLACE TRIGGER counts only as a creation.
var triggerDDL = []string{"Com_create_trigger", "Com_drop_trigger"}

// BegunDDL returns how many statements the server has begun since its start, and when that was, to about a second. The time is zero if the
// server does not tell.
func (o *OutboxSource) BegunDDL(ctx context.Context) (begun DDLCount, since time.Time, err error) {
	status, err := o.status(ctx, slices.Concat(replacingDDL, triggerDDL, []string{"Uptime"}))
	if status == nil {
		return begun, since, err
	}

	sum := func(names ...string) (total int) {
		for _, name := range names {
			n, _ := strconv.Atoi(status[name])
			total += n
		}
		return total
	}
	since = time.Now().Add(-time.Duration(sum("Uptime")) * time.Second)
	return DDLCount{Tables: sum(replacingDDL...), Triggers: sum(triggerDDL...)}, since, nil
}

// These match each statement whose end matters, and some others. They match neither a call of the function TRUNCATE nor the query below.
var (
	mayBeTableDDL   = regexp.MustCompile("(?is)(truncate|alter|rename|drop|create.*replace)[\\s`\"/*#-]")
	mayBeTriggerDDL = regexp.MustCompile("(?i)trigger[\\s`\"/*#-]")
)

// These match only statements that the server counts.
var (
	isTableDDL   = regexp.MustCompile(`(?is)^\s*(/\*[^!M][^*]*\*/\s*)?(truncate|(alter|rename|drop)\s+table)\b`)
	isTriggerDDL = regexp.MustCompile(`(?is)^\s*(/\*[^!M][^*]*\*/\s*)?(create|drop)\s+trigger\b`)
)

// In these states, the server has counted a statement, and no other session can see its effect yet.
var statesBeforeCommit = []string{"Waiting for table metadata lock", "altering table", "copy to tmp table"}

// RunningDDL returns how many of the statements that have begun may still be running, and how many of these certainly have had no effect yet.
// Without PROCESS, the account sees only its own sessions.
func (o *OutboxSource) RunningDDL(ctx context.Context) (possible, certain DDLCount, err error) {
	const condition = `COMMAND <> 'Prepare' AND (
		INFO LIKE '%truncate%' OR INFO LIKE '%alter%' OR INFO LIKE '%rename%' OR INFO LIKE '%drop%' OR INFO LIKE '%replace%' OR INFO LIKE '%trigger%')`
	err = o.source.eachSession(ctx, o.source.pool, "COMMAND, INFO, STATE", condition, func(cell map[string]string) {
		if cell["command"] == "Prepare" {
			return
		}
		count := func(n *int, pattern *regexp.Regexp) {
			if pattern.MatchString(cell["info"]) {
				*n++
			}
		}

		if !isTriggerDDL.MatchString(cell["info"]) { // DROP TRIGGER drops no table
			count(&possible.Tables, mayBeTableDDL)
		}
		count(&possible.Triggers, mayBeTriggerDDL)
		if slices.Contains(statesBeforeCommit, cell["state"]) {
			count(&certain.Tables, isTableDDL)
			count(&certain.Triggers, isTriggerDDL)
		}
	})
	return possible, certain, err
}

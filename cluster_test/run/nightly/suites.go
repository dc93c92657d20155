package main

import "github.com/quiescehq/quiesce/cluster_test/run/schedule"

// suite is a target of the Makefile.
type suite struct {
	name      string
	load      float64  // processors that it keeps busy on average
	variables []string // for make
}

// suites has the longest first among those that share the machine, so that none of them runs alone at the end.
//
// The variables shorten the suites that repeat their faults. Each is still long enough for every kind of fault, and fails if
// one has not happened.
var suites = []suite{
	{name: "race", load: schedule.WholeMachine},
	{name: "extras", load: schedule.WholeMachine},
	{name: "lifecycle", load: 1.6, variables: []string{"LIFECYCLE=-own-at-once 3"}}, // those cases mostly wait
	{name: "partitions", load: 0.2},
	{name: "lifecycle-random", load: 1.8},
	{name: "containers", load: 0.6},
	{name: "operators", load: 1},
	{name: "monitoring", load: 0.2},
	{name: "languages", load: 0.2},
	{name: "rolling", load: 0.8, variables: []string{"ROUNDS=3"}},
	{name: "chaos-sync", load: 1.4, variables: []string{"DURATION=3m"}},
	{name: "chaos-locks", load: 1, variables: []string{"DURATION=2m"}},
	{name: "failovers", load: 1, variables: []string{"FAILOVERS=20"}}, // it compiles a standard library
	{name: "frameworks", load: 1},
	{name: "page", load: 1},
	{name: "stopping", load: 1},
	{name: "simulation", load: 1},
	{name: "abuse", load: 1},
	{name: "typescript", load: 0.6},
	{name: "audit", load: 1},
	{name: "rehearsal", load: 1},
	{name: "release", load: 1},
	{name: "fuzz", load: 1, variables: []string{"FUZZTIME=3s"}},
	{name: "platforms", load: schedule.WholeMachine}, // without spare processor time, HAProxy marks healthy nodes as down
	{name: "ordinary", load: schedule.WholeMachine},  // it reports times
	{name: "stores", load: schedule.WholeMachine, variables: []string{"DATABASES=mariadb-11.8,mysql-8.0,mysql-8.4,mysql"}}, // race has the other MariaDB
}

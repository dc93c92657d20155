# Every target is one line of help, under the heading (##@) above it; the work is in scripts/ and in the go command.
.DEFAULT_GOAL := help
SHELL := bash
unexport CDPATH
GO ?= go
FUZZTIME ?= 10s
PACKAGES ?= ./... ./client/...
BENCH ?=
DURATION ?=
SEED ?=
ROUNDS ?= 20
LONG = scripts/test.sh --long
LONG_TIER = QUIESCE_TEST_TIER=long

.PHONY: help check test race extras fuzz audit cluster demo bench-locks bench-shutdown bench-outbox bench-follow bench-cost bench-barrier bench-survey bench-typed bench-reconcile bench-repairs bench-documents bench-scale bench-wide release containers monitoring page typescript languages operators stopping platforms frameworks partitions lifecycle lifecycle-random ordinary stores chaos-locks chaos-sync failovers rolling simulation abuse rehearsal nightly

##@ Everyday

help: ## list the targets
	@awk -F ':.*## ' '/^##@ / { print gap substr($$0, 5); gap = "\n" } /^[a-z-]+:.*## / { printf "  %-18s%s\n", $$1, $$2 }' $(MAKEFILE_LIST)

check: ## check the format, lint, and vet for macOS too, without tests
	@test -z "$$($(GO) list -f '{{.Dir}}' ./... ./client/... | xargs gofmt -l)" || { echo "run gofmt -w on: $$($(GO) list -f '{{.Dir}}' ./... ./client/... | xargs gofmt -l | tr '\n' ' ')" >&2; exit 1; }
	GO=$(GO) scripts/lint.sh
	GOOS=darwin $(GO) vet ./... ./client/...

test: ## run the tests of PACKAGES (default: all); starts the servers that they need
	$(GO) test -shuffle=on $(PACKAGES)

race: ## run the slow tests too, with the race detector: scripts/test.sh --full
	scripts/test.sh --full

cluster: ## start three nodes with a database and a cache on this machine; scripts/cluster.sh down ends them
	scripts/cluster.sh up

demo: ## show the main job from end to end, in one to two minutes
	scripts/cluster.sh demo

##@ Before a release

nightly: ## run every test and long suite, and go on after an interruption; NIGHTLY='-only page,abuse' for a part; the last line is JSON
	@$(GO) build -o bin/nightly ./cluster_test/run/nightly && exec bin/nightly $(NIGHTLY)

extras: ## test the benchmarks' code, the framework examples, and an upgrade that follows an unfinished one
	scripts/test.sh --extras

fuzz: ## run every fuzz test for FUZZTIME (default 10s)
	@set -euo pipefail; \
	grep -rlE --include='*_test.go' '^func Fuzz' . | xargs -r -n1 dirname | sort -u | while read -r package; do \
		sed -nE 's/^func (Fuzz[A-Za-z0-9_]*)\(.*/\1/p' "$$package"/*_test.go | sort -u | while read -r name; do \
			echo "== $$package $$name"; \
			$(GO) test -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) "$$package" </dev/null; \
		done; \
	done

audit: ## check the licences and known vulnerabilities of all dependencies; VULNDB=file:///FOLDER for a copy of the database
	scripts/audit.sh

rehearsal: ## release the working tree into a folder, build an application with its SDK, and install both programs by their version
	QUIESCE_REHEARSAL=1 $(GO) test -count=1 -timeout 30m -v ./cluster_test/deploy/modproxy

release: ## build all files of a release into dist/, and try them outside the checkout; VERSION=v1.2.0 names it; it tags and publishes nothing; the last line is JSON
	@VERSION=$(VERSION) scripts/with.sh release scripts/dist.sh
	@QUIESCE_DATABASE=mysql exec scripts/with.sh release $(LONG) deploy/install

##@ Long suites: caches

lifecycle: ## do to caches what happens to them in life, by triggers and by the binary log, in about 40 minutes; LIFECYCLE='-only cascade' for a part; the last line is JSON
	@QUIESCE_DATABASE=$${QUIESCE_DATABASE:-mysql} exec $(LONG) cache/lifecycle $(LIFECYCLE)

lifecycle-random: ## play 200 random events on caches of several shapes, as many of an operator, 66 on busy tables that a barrier judges, and migrations, restores and odd texts on sites that spell their own keys, in eight to thirteen minutes; LIFECYCLE='-seed 7' repeats a run, and '-only site:' plays only the sites; the last line is JSON
	@QUIESCE_DATABASE=$${QUIESCE_DATABASE:-mysql} exec $(LONG) cache/lifecycle -random 200 $(LIFECYCLE)

ordinary: ## play everyday events on the caches of two teams, pairs of them, reboots and a batch job, and count their harm, in about forty minutes; ORDINARY='-only pair:' for the pairs; ORDINARY='-seed 7' repeats a run; the last line is JSON
	@QUIESCE_DATABASE=$${QUIESCE_DATABASE:-mysql} exec $(LONG) cache/ordinary -test.skip=Costs $(ORDINARY)

chaos-sync: ## check the cache while nodes, applications, MySQL and Redis are killed and paused, for DURATION (default 10m); SEED repeats a run
	@$(GO) test -c -o bin/syncchaos ./cluster_test/cache/syncchaos && $(LONG_TIER) QUIESCE_SYNCCHAOS_DURATION=$(or $(DURATION),10m) \
		QUIESCE_SYNCCHAOS_SEED=$(SEED) exec bin/syncchaos -test.v -test.timeout=0 -test.run=LongRun

stores: ## run the tests that depend on the server on MariaDB 10.11 and 11.8 and MySQL 8.0, 8.4 and 9, with Redis 7 and 8 and Valkey 9; DATABASES=mysql-8.0,mariadb-11.8 for a part; the last line is JSON
	@QUIESCE_STORES=$(DATABASES) scripts/test.sh --stores

frameworks: ## adopt the caches of four frameworks, WordPress, MediaWiki, TypeORM, go-zero and go-redis/cache, and count stale keys and pages, in about seven minutes; the last line is JSON
	@QUIESCE_DATABASE=$${QUIESCE_DATABASE:-mysql} exec scripts/frameworks.sh $(LONG) cache/frameworks $(FRAMEWORKS)

##@ Long suites: the cluster, locks and shutdown

chaos-locks: ## check the history of locks while nodes are killed, paused and disconnected, for DURATION (default 5m); SEED repeats a run
	@$(GO) test -c -o bin/chaos ./cluster_test/cluster/chaos && $(LONG_TIER) QUIESCE_CHAOS_DURATION=$(or $(DURATION),5m) QUIESCE_CHAOS_SEED=$(SEED) exec bin/chaos -test.v -test.timeout=0 -test.run=LongRun

failovers: ## stop FAILOVERS (default 50) leaders in a row, and change clocks by an hour: tokens are unique, and only lost clients lose their locks
	$(LONG_TIER) QUIESCE_FAILOVERS=$(or $(FAILOVERS),50) $(GO) test -count=1 -timeout 30m -run 'TestFailovers_|TestClock_' -v ./cluster_test

partitions: ## drop packets between nodes, clients, MySQL and Redis in network namespaces, in about seven minutes; needs root; PARTITIONS='-only Redis' for a part; the last line is JSON
	@exec $(LONG) cluster/partitions $(PARTITIONS)

operators: ## repeat mistakes of operators: new addresses, copied folders, lost machines, full disks, half an upgrade, slow disks, too little processor time; in about eleven minutes; OPERATORS='-only address' for a part
	@exec $(LONG) cluster/operators $(OPERATORS)

rolling: ## restart every instance and node ROUNDS times (default 20) under load, and count failed requests
	@$(GO) test -c -o bin/rolling ./cluster_test/restart/rolling && $(LONG_TIER) QUIESCE_ROLLING_ROUNDS=$(ROUNDS) exec bin/rolling -test.v -test.timeout=0 -test.run=LongRun

simulation: ## play HISTORIES (default 20000) simulated rollouts with seeds that change each day; SEED names the first; AGAINST=10 compares histories with a past with that level
	$(GO) test -count=1 -timeout=0 -v ./fsm/simulation $(if $(AGAINST),-run Compared -past -against $(AGAINST),-run CanBeRetried) \
		-histories $(or $(HISTORIES),20000) -seed $(or $(SEED),$$(date -u +%Y%m%d00000))

stopping: ## stop real programs as people and platforms do, in about a minute; STOPPING='-only Ctrl-C' for a part, '-programs COMMIT' for older programs
	@exec $(LONG) restart/stopping $(STOPPING)

abuse: ## attack clusters without a token, with one for other names, from web pages, with many connections, and as a node; in half a minute
	@exec $(LONG) cluster/abuse $(ABUSE)

##@ Long suites: clients and deployment

languages: ## let the examples for Python, Node and Java, and a client that closes at the end of file, compete for a lock while agents and nodes fail, in about three minutes; the last line is JSON
	@QUIESCE_DATABASE=$${QUIESCE_DATABASE:-mysql} exec scripts/with.sh python scripts/with.sh node scripts/with.sh java $(LONG) clients/languages

typescript: ## generate a TypeScript client from /openapi.json and use it; needs Node.js 26 or later and the npm registry
	$(LONG_TIER) $(GO) test -count=1 -run TypeScript -v ./cluster_test/clients/openapi

page: ## use the web page in Chromium, and save screenshots in .data/page, in about two minutes; the last line is JSON
	@exec scripts/with.sh browser $(LONG) clients/browser

platforms: ## run docs/recipes.md with HAProxy, supervisord and gunicorn under load, and locks behind HAProxy and at a distance, in about eight minutes; the last line is JSON
	@exec scripts/platforms.sh $(LONG) restart/platforms $(PLATFORMS)

containers: ## try deploy/compose, deploy/kubernetes and deploy/helm with the image and a real kube-apiserver; needs root; the last line is JSON
	@exec scripts/with.sh containers scripts/containers.sh

monitoring: ## try deploy/monitoring with Prometheus and Alertmanager, in about three minutes; the last line is JSON
	@exec scripts/with.sh monitoring $(LONG) deploy/monitoring

##@ Benchmarks

bench-locks: ## compare locks with etcd and Redis, on this disk and on a slow one, in about eight minutes; needs strace; BENCH='-only sdk -seconds 1' for a part, see bench/README.md
	@cd bench && GOWORK=off $(GO) build -o ../bin/bench . && exec ../bin/bench $(BENCH)

bench-shutdown: ## measure interruptions when a leader stops, grants and bulk removal; BENCH='-only planned -runs 3' for a part
	@cd bench && GOWORK=off $(GO) build -o ../bin/bench-shutdown ./shutdown && exec ../bin/bench-shutdown -calm 5m $(BENCH)

bench-outbox: ## measure the delay of events, inserts without a quorum, and a million pending events; BENCH=-short for half a minute
	@cd bench && GOWORK=off $(GO) build -o ../bin/bench-outbox ./outbox && exec ../bin/bench-outbox $(BENCH)

bench-follow: ## compare cache sync with a bare follower of the binary log, and with no cache, in about half an hour; the last line is JSON
	@cd bench && GOWORK=off $(GO) build -o ../bin/bench-follow ./follow && QUIESCE_DATABASE=$${QUIESCE_DATABASE:-mysql} exec ../bin/bench-follow $(BENCH)

bench-cost: ## measure what cache sync costs MySQL, beside no cache and a bare follower, in about ten minutes; the last line is JSON
	@cd bench && GOWORK=off $(GO) build -o ../bin/bench-cost ./cost && QUIESCE_DATABASE=$${QUIESCE_DATABASE:-mysql} exec ../bin/bench-cost $(BENCH)

bench-barrier: ## compare the barrier with the time from COMMIT to Redis and with cache wait, in under two minutes; the last line is JSON
	@cd bench && GOWORK=off $(GO) build -o ../bin/bench-barrier ./barrier && QUIESCE_DATABASE=$${QUIESCE_DATABASE:-mysql} exec ../bin/bench-barrier $(BENCH)

bench-survey: ## measure the time and the memory of cache survey for a million keys and 100 tables, in about six minutes; the last line is JSON
	@cd bench && GOWORK=off $(GO) build -o ../bin/bench-survey ./survey && QUIESCE_DATABASE=$${QUIESCE_DATABASE:-mysql} exec ../bin/bench-survey $(BENCH)

bench-typed: ## measure the typed cache in a fleet beside no cache and rueidisaside, and its single hits, in about four minutes
	@cd cluster_test/clients/libraries && GOWORK=off $(GO) test -run NONE -bench . -benchtime 2s $(BENCH) .

bench-reconcile: ## measure reconciliations against a loop that only reads, and their memory for up to ten million rows, and spot checks, in about 35 minutes; BENCH=-short for a minute
	@cd bench && GOWORK=off $(GO) build -o ../bin/bench-reconcile ./reconcile && exec ../bin/bench-reconcile $(BENCH)

bench-repairs: ## count the passes over two million keys for 100 repairs and for new caches, and measure a large cascade and a parent's counter, in about six minutes; BENCH='-nodes-of COMMIT' for an earlier build; the last line is JSON
	@exec $(LONG) cache/ordinary -test.run=Costs $(BENCH)

bench-documents: ## check that no cached document is torn while leaders are killed, and measure their delivery and that of a parent's children, in about four minutes; BENCH='-only parents' for a part; the last line is JSON
	@cd bench && GOWORK=off $(GO) build -o ../bin/bench-documents ./documents && exec ../bin/bench-documents $(BENCH)

bench-scale: ## measure 10,000 instances through a change of leader, an idle cluster, and memory under a long load, in 35 minutes; BENCH='-only fleet,idle' for a part
	@cd bench && GOWORK=off $(GO) build -o ../bin/bench-scale ./scale && exec ../bin/bench-scale $(BENCH)

bench-wide: ## measure how many operations grow with ten times the size, and how long a lock call waits beside them, in about three minutes; BENCH='-only locks' for a part
	@cd bench && GOWORK=off $(GO) build -o ../bin/bench-wide ./wide && exec ../bin/bench-wide $(BENCH)

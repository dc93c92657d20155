package cluster_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const module = "github.com/quiescehq/quiesce/"

// These are the beginnings of the import paths of other modules.
const (
	gin        = "github.com/gin-gonic/gin"
	goRedis    = "github.com/redis/go-redis/"
	mysqlGo    = "github.com/go-sql-driver/mysql"
	raftLib    = "github.com/hashicorp/raft"
	hclog      = "github.com/hashicorp/go-hclog"
	bbolt      = "go.etcd.io/bbolt"
	semaphores = "golang.org/x/sync/semaphore"
	errgroup   = "golang.org/x/sync/errgroup"
	unix       = "golang.org/x/sys/unix"
	huma       = "github.com/danielgtaylor/huma/"
	prometheus = "github.com/prometheus/client_"
	btree      = "github.com/tidwall/btree"
	cbor       = "github.com/fxamacker/cbor/"
	cobra      = "github.com/spf13/" // with pflag
	gobreaker  = "github.com/sony/gobreaker/"
	yamlLib    = "go.yaml.in/yaml/"
	xNorm      = "golang.org/x/text/unicode/norm"
	xTime      = "golang.org/x/time/rate"
	robfigCron = "github.com/robfig/cron/"
	porcupine  = "github.com/anishathalye/porcupine"
	msgpack    = "github.com/hashicorp/go-msgpack/"
	s2         = "github.com/klauspost/compress/s2"
	grpcGo     = "google.golang.org/grpc"
)

// room lists what a package may import besides the standard library. A silent room must not import the packages in
// doesIO.
type room struct {
	own     []string // packages of this module
	outside []string
	silent  bool // no I/O, as in layer 0
}

// house lists what each package may import. Packages import only lower ones. Each outside technology belongs to one
// package, and to the adapters and programs made for it. Add a new package here in the same change.
var house = map[string]room{
	// Layer 0: no I/O.
	"client/api":             {silent: true},
	"fsm":                    {silent: true, own: []string{"internal/util/text"}, outside: []string{btree, cbor}},
	"internal/mapping":       {silent: true, own: []string{"internal/util/secret", "internal/util/text", "internal/util/zone"}, outside: []string{xNorm}},
	"internal/util/zone":     {},                                                                                                        // reads only what it embeds
	"internal/mapping/forms": {silent: true, own: []string{"internal/mapping", "internal/util/secret"}, outside: []string{msgpack, s2}}, // reads values that other programs cache
	// Any package may use it to truncate text, except client: applications that import client must not get it too.
	"internal/util/text":      {silent: true},
	"internal/explain":        {silent: true, own: []string{"client/api", "internal/util/text"}},
	"internal/util/secret":    {silent: true, own: []string{"internal/util/text"}},
	"internal/cluster/access": {silent: true},

	// Layer 1. The interfaces of raft are implemented here: the state machine in replica, the stores in replica/store,
	// the streams in transport.
	"transport/raftlog":              {outside: []string{hclog}},
	"transport":                      {own: []string{"transport/raftlog"}, outside: []string{raftLib, unix}},
	"internal/cluster/replica/store": {own: []string{"transport/raftlog"}, outside: []string{raftLib, hclog, bbolt, unix}},
	"fsm/simulation":                 {},
	"internal/cluster/leader":        {own: []string{"fsm"}},
	"internal/cluster/replica":       {own: []string{"client/api", "internal/cluster/clusterkey", "fsm", "internal/cluster/leader", "internal/cluster/reach", "internal/cluster/replica/store", "transport", "transport/raftlog"}, outside: []string{raftLib, errgroup}},
	"internal/cache/claim":           {own: []string{"internal/util/tempo", "internal/cache/shard", "fsm", "internal/cache/health", "internal/cluster/leader", "internal/mapping", "internal/backend/mysql", "internal/backend/rediscache"}},
	"internal/cluster/reach":         {own: []string{"client/api", "fsm", "internal/util/pause"}},
	"internal/backend/mysql":         {own: []string{"internal/util/coalesce", "internal/util/secret", "internal/backend/address", "internal/util/pause", "internal/util/text", "internal/mapping"}, outside: []string{mysqlGo}},
	"internal/backend/rediscache":    {own: []string{"internal/util/secret", "client/api", "internal/util/pause", "internal/backend/address", "internal/mapping"}, outside: []string{goRedis}},

	"internal/util/textfile":      {outside: []string{"golang.org/x/text/"}},
	"internal/backend/address":    {own: []string{"internal/util/textfile"}, outside: []string{"golang.org/x/term"}},
	"internal/cache/appfile":      {own: []string{"client/api", "fsm", "internal/mapping", "internal/util/text", "internal/util/textfile", "internal/util/yamlfile", "reconcile/schedule"}},
	"internal/util/yamlfile":      {outside: []string{yamlLib}},
	"client/pacing":               {},
	"internal/cluster/overload":   {},
	"internal/cluster/trunk":      {},
	"client/token":                {},                                                               // the nodes and the SDK read tokens with the same code
	"internal/cluster/clusterkey": {own: []string{"client/token", "fsm", "internal/util/textfile"}}, // identifies nodes and administrators

	// Layer 2.
	"internal/page":             {own: []string{"internal/cluster/access", "internal/cache/removal", "internal/mapping", "client/api", "client/token", "internal/explain", "internal/util/text", "internal/util/yamlfile"}}, // only a client of the API
	"internal/cache/compare":    {own: []string{"internal/cache/orphan", "internal/cache/spot", "fsm", "internal/cluster/leader", "internal/mapping", "internal/mapping/forms", "internal/backend/mysql", "internal/backend/rediscache"}},
	"internal/cluster/solo":     {own: []string{"fsm"}}, // the replicated state in one process, without a cluster
	"httpapi":                   {own: []string{"internal/cluster/leader", "internal/util/coalesce", "internal/util/secret", "internal/cache/orphan", "internal/cache/removal", "client/pacing", "internal/cluster/overload", "internal/mapping", "internal/backend/address", "internal/cluster/reach", "internal/util/pause", "client/api", "client/token", "fsm", "internal/cluster/access", "internal/explain", "internal/cache/health", "internal/util/text", "internal/cluster/trunk", "reconcile/bound", "reconcile/schedule", "internal/cluster/replica"}, outside: []string{gin, huma, prometheus, errgroup}},
	"outbox":                    {own: []string{"internal/backend/incident", "internal/cache/shard", "internal/util/text", "internal/cache/health", "internal/util/pause", "internal/cluster/leader", "internal/mapping/forms", "fsm", "internal/mapping", "internal/backend/mysql", "internal/backend/rediscache"}, outside: []string{gobreaker, errgroup}},
	"reconcile":                 {own: []string{"internal/util/coalesce", "internal/backend/incident", "internal/cache/observe", "internal/cache/orphan", "internal/cache/shard", "internal/util/text", "internal/cache/health", "internal/cache/compare", "internal/util/pause", "internal/cluster/leader", "internal/cache/spot", "fsm", "internal/mapping", "internal/mapping/forms", "internal/backend/mysql", "reconcile/schedule", "internal/backend/rediscache"}, outside: []string{errgroup, xTime}},
	"reconcile/bound":           {},
	"reconcile/schedule":        {outside: []string{robfigCron}},
	"internal/reaper":           {own: []string{"internal/util/pause", "internal/mapping/forms", "internal/cluster/leader", "fsm", "internal/mapping", "internal/util/text", "internal/backend/mysql", "internal/backend/rediscache"}, outside: []string{errgroup}},
	"outbox/failover":           {own: []string{"internal/backend/incident", "internal/backend/binlog", "internal/cache/observe", "client/api", "internal/cluster/leader", "internal/backend/address", "internal/cache/health", "internal/mapping", "internal/util/text", "fsm", "internal/backend/mysql", "internal/backend/rediscache"}, outside: []string{errgroup}},
	"internal/alert":            {own: []string{"internal/cluster/leader", "internal/cache/health", "internal/explain", "internal/util/pause", "client/api", "fsm"}, outside: []string{errgroup}},
	"internal/cache/catalog":    {own: []string{"internal/util/pause", "internal/util/coalesce", "internal/cache/observe", "internal/cache/orphan", "internal/util/tempo", "internal/cache/shard", "internal/cache/claim", "internal/cache/health", "internal/cluster/leader", "internal/cache/adopt", "internal/backend/address", "internal/mapping/forms", "client/api", "fsm", "internal/mapping", "internal/backend/mysql", "internal/backend/rediscache", "internal/util/text"}, outside: []string{semaphores}},
	"internal/cache/health":     {own: []string{"internal/explain", "internal/cache/observe", "internal/cache/orphan", "internal/util/secret", "internal/util/tempo", "internal/mapping/forms", "internal/util/pause", "internal/cluster/leader", "internal/cache/spot", "client/api", "fsm", "internal/mapping", "internal/util/text"}},
	"internal/backend/binlog":   {own: []string{"internal/util/coalesce", "internal/util/secret", "internal/backend/address", "internal/util/pause", "fsm", "internal/mapping", "internal/backend/mysql"}, outside: []string{errgroup, "github.com/klauspost/compress/zstd", "github.com/go-mysql-org/go-mysql/", "golang.org/x/text/"}},
	"internal/cache/plan":       {own: []string{"internal/cache/orphan", "internal/util/secret", "internal/mapping/forms", "internal/cache/adopt", "internal/cache/health", "client/api", "fsm", "internal/cache/catalog", "internal/mapping", "internal/util/text"}},
	"internal/agent":            {own: []string{"client", "client/api", "internal/util/pause", "internal/util/text"}, outside: []string{unix}},
	"internal/backend/incident": {own: []string{"client/api", "fsm", "internal/backend/address", "internal/backend/mysql", "internal/backend/rediscache", "internal/util/text"}},
	"internal/util/coalesce":    {outside: []string{errgroup}},
	"internal/util/tempo":       {},
	"internal/util/pause":       {},
	"internal/cache/orphan":     {own: []string{"internal/mapping", "internal/mapping/forms", "internal/util/secret", "internal/util/text"}},
	"internal/cache/spot":       {own: []string{"fsm"}},
	"internal/cache/observe":    {silent: true, own: []string{"fsm"}},
	"internal/cache/overflow":   {own: []string{"internal/cache/observe", "internal/cluster/leader", "fsm"}},
	"outbox/capture":            {own: []string{"internal/util/coalesce", "internal/backend/incident", "internal/cache/observe", "internal/cache/shard", "internal/cluster/leader", "internal/util/pause", "internal/cache/overflow", "fsm", "internal/backend/binlog", "internal/mapping", "internal/backend/mysql", "internal/util/text"}, outside: []string{errgroup}},
	"outbox/relay":              {own: []string{"internal/util/pause", "internal/cache/observe", "internal/backend/incident", "internal/mapping", "internal/cluster/leader", "internal/cache/overflow", "internal/util/text", "fsm", "internal/backend/mysql"}, outside: []string{errgroup}},
	"client":                    {own: []string{"client/internal/statement", "client/pacing", "client/api", "client/bootclock", "client/internal/mysqlerr", "client/token"}}, // applications that import it get no other package
	"client/bootclock":          {},
	"client/ginquiesce":         {own: []string{"client"}, outside: []string{gin}},
	"client/breaker":            {own: []string{"client"}, outside: []string{gobreaker}},
	"client/grpcquiesce":        {own: []string{"client"}, outside: []string{grpcGo}},                                                                                                                                                                                                      // a module of its own
	"quiescetest":               {own: []string{"internal/cluster/reach", "internal/cluster/replica", "internal/cache/health", "internal/cluster/leader", "internal/mapping", "client/api", "fsm", "httpapi"}},                                                                             // for tests only: the HTTP API and the state machine
	"client/fence":              {own: []string{"client/internal/mysqlerr"}},                                                                                                                                                                                                               // applications that guard rows with it import only database/sql
	"client/redisquiesce":       {own: []string{"client/internal/statement", "client", "client/api", "client/fence", "client/internal/codec", "client/internal/keytemplate"}, outside: []string{goRedis, "github.com/maypok86/otter/v2", "google.golang.org/protobuf/encoding/protowire"}}, // shares the types of tokens and refusals

	"internal/cache/removal":    {own: []string{"client/api", "internal/mapping", "internal/util/text"}}, // only a client of the API
	"internal/cache/shard":      {own: []string{"fsm", "internal/mapping", "internal/backend/mysql", "internal/util/text"}},
	"internal/cache/querycache": {own: []string{"fsm", "internal/cluster/leader", "internal/mapping", "internal/util/pause", "internal/backend/rediscache", "internal/util/text"}},

	"internal/cache/repeat": {own: []string{"internal/util/tempo", "internal/cluster/leader", "fsm", "internal/backend/address", "internal/mapping", "internal/backend/mysql", "internal/util/pause"}},
	"internal/cache/survey": {own: []string{"internal/cache/appfile", "internal/cache/catalog", "internal/cache/orphan", "internal/cache/plan", "internal/cache/shard", "internal/cluster/solo",
		"client/api", "fsm", "internal/cache/adopt", "internal/cache/compare", "internal/mapping", "internal/mapping/forms", "internal/backend/mysql",
		"internal/util/pause", "internal/backend/rediscache", "internal/explain", "internal/util/text"}, outside: []string{errgroup}},
	"internal/cache/adopt": {own: []string{"internal/util/tempo", "internal/cache/observe", "internal/cache/orphan", "internal/util/secret", "internal/cache/compare", "internal/cache/shard", "internal/cluster/leader", "client/api", "fsm", "internal/mapping", "internal/mapping/forms", "internal/backend/mysql", "internal/util/pause",
		"internal/backend/rediscache", "internal/util/text", "internal/util/yamlfile"}},

	// Layer 3.
	"internal/node/config":            {own: []string{"internal/mapping", "internal/backend/address", "internal/alert", "internal/backend/mysql", "internal/reaper", "internal/backend/rediscache", "internal/cluster/replica", "internal/util/textfile", "internal/util/yamlfile", "outbox/relay", "reconcile"}},
	"internal/node/config/configtest": {},
	"cmd/node":                        {own: []string{"internal/node/nodecmd"}},
	"internal/node/setup": {own: []string{"internal/util/textfile", "internal/node/config", "client/token", "internal/backend/address", "internal/backend/binlog", "internal/cluster/clusterkey", "internal/backend/mysql",
		"internal/backend/rediscache", "internal/util/text", "internal/util/textfile"}, outside: []string{"go.yaml.in/yaml/v3"}},
	"cmd/quiesce-node":      {own: []string{"internal/node/nodecmd"}},
	"internal/node/nodecmd": {own: []string{"internal/mapping", "internal/backend/address", "internal/backend/mysql", "internal/node/setup", "client/token", "fsm", "httpapi", "internal/cluster/clusterkey", "internal/node/config", "internal/node/devcluster", "internal/node", "internal/cluster/replica", "internal/cluster/replica/store", "internal/util/text"}, outside: []string{"golang.org/x/term"}},
	"internal/node": {own: []string{"internal/cache/spot", "internal/backend/incident", "internal/cache/orphan", "internal/cluster/overload", "internal/cache/shard", "internal/cache/querycache", "transport", "internal/cache/claim", "internal/explain", "internal/cache/adopt", "internal/cache/repeat", "internal/backend/address", "internal/cluster/reach", "internal/cache/plan", "internal/page", "internal/backend/binlog", "outbox/capture", "internal/cache/health", "internal/cache/catalog", "internal/node/config", "internal/alert", "client/api", "client/token", "internal/cluster/clusterkey", "internal/reaper", "outbox/failover", "fsm", "httpapi", "internal/util/text", "internal/mapping", "internal/backend/mysql", "outbox", "reconcile", "internal/backend/rediscache", "outbox/relay", "internal/cluster/replica", "internal/cluster/replica/store"},
		outside: []string{errgroup, prometheus, unix}}, // metrics of tasks, which httpapi does not have
	"internal/node/devcluster":    {own: []string{"internal/util/pause", "client", "internal/node/config", "internal/node"}},
	"cmd/quiesce/guard":           {own: []string{"client/bootclock"}, outside: []string{unix}},
	"cmd/quiesce":                 {own: []string{"internal/util/coalesce", "internal/util/secret", "internal/cache/orphan", "internal/cache/removal", "internal/cache/adopt", "internal/cache/survey", "internal/util/zone", "internal/cache/appfile", "internal/agent", "internal/backend/address", "internal/util/pause", "internal/cache/plan", "internal/backend/binlog", "client/api", "client", "client/token", "cmd/quiesce/guard", "fsm", "internal/cluster/access", "internal/cluster/clusterkey", "internal/util/text", "internal/mapping", "internal/mapping/forms", "internal/backend/mysql", "reconcile", "reconcile/bound", "internal/backend/rediscache", "internal/cluster/solo", "internal/page", "internal/explain", "internal/util/textfile", "internal/util/yamlfile"}, outside: []string{cobra, errgroup, semaphores, yamlLib, unix}}, // quiesce reconciliation once
	"cluster_test":                {own: []string{"client/api", "client", "cluster_test/cluster/chaos", "cluster_test/kit/harness", "cluster_test/restart/rolling", "cluster_test/kit/services"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/kit/harness":    {own: []string{"internal/util/tempo", "cluster_test/kit/pool", "cluster_test/kit/tier", "client/api", "client", "client/token", "internal/cluster/clusterkey", "cluster_test/kit/links"}, outside: []string{unix}},
	"cluster_test/cluster/chaos":  {own: []string{"client/api", "client/token", "cluster_test/kit/harness", "cluster_test/kit/history"}},
	"cluster_test/kit/history":    {outside: []string{porcupine}},
	"cluster_test/kit/links":      {},
	"cluster_test/kit/tier":       {},
	"cluster_test/kit/pool":       {},
	"cluster_test/run/report":     {own: []string{"cluster_test/kit/pool", "cluster_test/kit/tier"}},
	"cluster_test/releases":       {},
	"cluster_test/cache/protocol": {},
	"cluster_test/cache/firstuse": {},
	"cluster_test/clients/socket": {},
	"cluster_test/kit/replies":    {},
	"cluster_test/cache/ordinary": {},
	"cluster_test/cluster/outage": {},
	// These packages have only tests. The SDK is a module of its own, and its tests must not import the server.
	"cluster_test/deploy/modproxy": {}, "cluster_test/clients/openapi": {}, "cluster_test/clients/sdk": {}, "cluster_test/clients/sdk/fence": {}, "cluster_test/clients/sdk/ginquiesce": {}, "cluster_test/clients/sdk/locks": {}, "cluster_test/clients/sdk/redisquiesce": {},
	"cluster_test/kit/services": {own: []string{"cluster_test/kit/pool", "cluster_test/kit/tier", "cluster_test/kit/harness"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/kit/tutorial": {own: []string{"cluster_test/kit/checks", "cluster_test/kit/harness", "cluster_test/kit/services"}, outside: []string{mysqlGo}},
	"cluster_test/cache/frameworks": {own: []string{"client/api", "cluster_test/kit/checks", "cluster_test/kit/harness", "cluster_test/kit/services",
		"internal/util/pause"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/kit/traffic":       {},
	"cluster_test/kit/oracle":        {outside: []string{goRedis}}, // independent of the product, which it checks
	"cluster_test/cluster/abuse":     {own: []string{"client/api", "client/token", "cluster_test/kit/harness", "internal/cluster/clusterkey"}},
	"cluster_test/cluster/operators": {own: []string{"client/api", "cluster_test/kit/harness", "fsm"}}, // fsm.Level
	"cluster_test/cluster/partitions": {own: []string{"client", "client/api", "cluster_test/kit/harness", "cluster_test/kit/services", "internal/util/pause"},
		outside: []string{mysqlGo, goRedis}},
	"cluster_test/restart/rolling":       {own: []string{"client/api", "cluster_test/kit/harness", "cluster_test/kit/services", "cluster_test/kit/traffic"}, outside: []string{mysqlGo}},
	"cluster_test/cache/syncchaos/aging": {own: []string{"client", "client/redisquiesce", "internal/util/pause"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/cache/syncchaos": {own: []string{"cluster_test/cache/syncchaos/aging", "client", "client/api", "client/redisquiesce", "cluster_test/kit/harness", "cluster_test/kit/oracle", "cluster_test/kit/services",
		"cluster_test/kit/bystanders", "cluster_test/cache/syncchaos/ledger", "cluster_test/cache/syncchaos/writer", "cluster_test/cache/syncchaos/reader", "internal/util/pause"},
		outside: []string{mysqlGo, goRedis}},
	"cluster_test/cache/syncchaos/ledger": {},
	"cluster_test/cache/syncchaos/writer": {own: []string{"client", "cluster_test/cache/syncchaos/ledger"}, outside: []string{mysqlGo}},
	"cluster_test/cache/syncchaos/reader": {own: []string{"client", "client/token", "cluster_test/cache/syncchaos/ledger", "cluster_test/cache/syncchaos/writer",
		"internal/util/pause"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/cache/lifecycle": {own: []string{"client", "client/token", "fsm", "internal/reaper", "client/api", "cluster_test/kit/harness", "cluster_test/kit/oracle",
		"cluster_test/kit/bystanders", "cluster_test/kit/services"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/kit/bystanders":           {outside: []string{goRedis}},
	"cluster_test/kit/long":                 {own: []string{"cluster_test/kit/harness", "cluster_test/kit/tier"}},
	"cluster_test/run/nightly":              {own: []string{"cluster_test/kit/harness", "cluster_test/run/schedule"}},
	"cluster_test/run/schedule":             {},
	"cluster_test/run/programs":             {},
	"cluster_test/run/stages":               {own: []string{"cluster_test/kit/harness", "cluster_test/kit/pool", "cluster_test/run/schedule"}},
	"cluster_test/kit/checks":               {own: []string{"cluster_test/kit/harness", "cluster_test/kit/long", "cluster_test/kit/tier"}},
	"cluster_test/deploy/containers":        {own: []string{"client/api", "cluster_test/kit/checks", "cluster_test/kit/harness", "cluster_test/kit/services"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/deploy/containers/orders": {},
	"cluster_test/deploy/install":           {own: []string{"cluster_test/kit/tutorial", "cluster_test/kit/checks", "cluster_test/kit/harness", "cluster_test/kit/services"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/clients/languages":        {own: []string{"cluster_test/kit/checks", "cluster_test/kit/harness", "cluster_test/kit/services"}, outside: []string{mysqlGo}},
	"cluster_test/deploy/monitoring":        {own: []string{"cluster_test/kit/checks", "cluster_test/kit/harness", "cluster_test/kit/services"}, outside: []string{mysqlGo}},
	"cluster_test/restart/platforms":        {own: []string{"client/api", "client/token", "cluster_test/kit/harness"}},
	"cluster_test/restart/stopping":         {own: []string{"client/api", "cluster_test/kit/harness", "cluster_test/kit/traffic"}},
	"cluster_test/restart/stopping/shop":    {own: []string{"client"}},
	"cluster_test/restart/stopping/worker":  {own: []string{"client"}},
	"cluster_test/restart/rolling/app":      {own: []string{"client", "client/fence"}, outside: []string{mysqlGo}},
	"cluster_test/demo": {own: []string{"client/api", "client", "cluster_test/kit/harness", "cluster_test/kit/oracle", "cluster_test/restart/rolling", "cluster_test/kit/services", "cluster_test/kit/traffic"},
		outside: []string{mysqlGo, goRedis}},

	"client/internal/statement":   {},
	"client/internal/mysqlerr":    {},
	"client/internal/keytemplate": {outside: []string{xNorm}},
	"client/internal/codec":       {outside: []string{"google.golang.org/protobuf/encoding/protowire"}},

	"examples/localcache": {outside: []string{goRedis}},
	"examples/orders":     {own: []string{"client", "client/ginquiesce", "client/redisquiesce"}, outside: []string{gin, mysqlGo, goRedis}},
}

// doesIO has the packages of the standard library that a silent room must not import. Packages below them count too.
var doesIO = []string{"os", "net", "syscall", "database", "log", "io/fs", "io/ioutil", "embed", "plugin", "runtime", "testing", "time"}

// exempt has imports that are allowed although doesIO has them. They are used for names of statuses, for times, for
// texts of addresses and of durations, and for dates.
var exempt = map[string][]string{"client/api": {"net/http", "time"}, "internal/mapping": {"net/netip", "time"}, "internal/mapping/forms": {"time"}, "internal/util/text": {"time"}}

// listed is a package in the output of go list.
type listed struct {
	ImportPath string
	Dir        string
	Export     string
	Imports    []string
	GoFiles    []string
}

func TestLayers_ImportsGoDownAndEachTechnologyHasOneRoom(t *testing.T) {
	t.Parallel()
	packages := goList(t, ".", "./...")
	for _, module := range []string{"client", "client/grpcquiesce"} {
		packages = append(packages, goList(t, module, "./...")...)
	}
	if len(packages) < len(house)/2 {
		t.Fatalf("only %d packages were looked at", len(packages))
	}
	for _, p := range packages {
		for _, wrong := range misplaced(p) {
			t.Error(wrong)
		}
	}
}

// Negative control: a rule that allowed every import would prove nothing.
func TestLayers_WrongImportsAreReported(t *testing.T) {
	t.Parallel()
	for name, imports := range map[string]string{
		"fsm":                          module + "internal/cluster/replica",
		"client/api":                   "os/exec",
		"internal/mapping":             "net",
		"internal/cluster/replica":     module + "httpapi",
		"internal/backend/mysql":       "github.com/redis/go-redis/v9",
		"outbox":                       "github.com/hashicorp/raft",
		"httpapi":                      module + "outbox",
		"client":                       "golang.org/x/sync/errgroup",
		"cmd/node":                     gin,
		"internal/cluster/replica/new": "fmt",
	} {
		if wrong := misplaced(listed{ImportPath: module + name, Imports: []string{imports}}); len(wrong) != 1 {
			t.Errorf("%s imports %s: %d complaints", name, imports, len(wrong))
		}
	}
	if wrong := misplaced(listed{ImportPath: module + "client/api", Imports: []string{"net/http", "fmt"}}); len(wrong) != 0 {
		t.Errorf("complained of nothing: %v", wrong)
	}
}

// misplaced returns a complaint for each import that a package must not have.
func misplaced(p listed) []string {
	name := strings.TrimPrefix(p.ImportPath, module)
	may, known := house[name]
	if !known {
		return []string{name + " has no place in the layers: see house"}
	}
	var wrong []string
	for _, path := range p.Imports {
		own, isOwn := strings.CutPrefix(path, module)
		standard := !strings.Contains(strings.Split(path, "/")[0], ".")
		switch {
		case isOwn && !slices.Contains(may.own, own):
			wrong = append(wrong, fmt.Sprintf("%s imports %s, which is not below it", name, own))
		case standard && may.silent && within(path, doesIO) && !slices.Contains(exempt[name], path):
			wrong = append(wrong, fmt.Sprintf("%s imports %s, and must do no I/O", name, path))
		case !isOwn && !standard && !begins(path, may.outside):
			wrong = append(wrong, fmt.Sprintf("%s imports %s, which belongs elsewhere", name, path))
		}
	}
	return wrong
}

// within reports whether a path is one of the packages or below one.
func within(path string, packages []string) bool {
	return slices.ContainsFunc(packages, func(p string) bool { return path == p || strings.HasPrefix(path, p+"/") })
}

func begins(path string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(path, p) })
}

// goList runs go list in a folder of the repository.
func goList(t *testing.T, folder string, arguments ...string) []listed {
	t.Helper()
	command := exec.CommandContext(t.Context(), "go", append([]string{"list", "-json=ImportPath,Dir,Export,Imports,GoFiles"}, arguments...)...)
	command.Dir = filepath.Join("..", folder)
	command.Env = append(os.Environ(), "GOWORK=off") // uses the go.mod of each module
	out := harness.Stdout(t, command)
	var packages []listed
	for decoder := json.NewDecoder(strings.NewReader(out)); ; {
		var p listed
		if err := decoder.Decode(&p); errors.Is(err, io.EOF) {
			return packages
		} else if err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
}

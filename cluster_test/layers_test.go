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

	"github.com/quiescehq/quiesce/cluster_test/harness"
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
	"fsm":                    {silent: true, own: []string{"internal/text"}, outside: []string{btree, cbor}},
	"internal/mapping":       {silent: true, own: []string{"internal/secret", "internal/text", "internal/zone"}, outside: []string{xNorm}},
	"internal/zone":          {},                                                                                                   // reads only what it embeds
	"internal/mapping/forms": {silent: true, own: []string{"internal/mapping", "internal/secret"}, outside: []string{msgpack, s2}}, // reads values that other programs cache
	// Any package may use it to truncate text, except client: applications that import client must not get it too.
	"internal/text":    {silent: true},
	"internal/explain": {silent: true, own: []string{"client/api", "internal/text"}},
	"internal/secret":  {silent: true, own: []string{"internal/text"}},
	"internal/access":  {silent: true},

	// Layer 1. The interfaces of raft are implemented here: the state machine in replica, the stores in replica/store,
	// the streams in transport.
	"transport/raftlog":      {outside: []string{hclog}},
	"transport":              {own: []string{"transport/raftlog"}, outside: []string{raftLib, unix}},
	"internal/replica/store": {own: []string{"transport/raftlog"}, outside: []string{raftLib, hclog, bbolt, unix}},
	"fsm/simulation":         {},
	"internal/leader":        {own: []string{"fsm"}},
	"internal/replica":       {own: []string{"client/api", "internal/clusterkey", "fsm", "internal/leader", "internal/reach", "internal/replica/store", "transport", "transport/raftlog"}, outside: []string{raftLib, errgroup}},
	"internal/cache/claim":   {own: []string{"internal/tempo", "internal/cache/shard", "fsm", "internal/cache/health", "internal/leader", "internal/mapping", "internal/mysql", "internal/rediscache"}},
	"internal/reach":         {own: []string{"client/api", "fsm", "internal/pause"}},
	"internal/mysql":         {own: []string{"internal/coalesce", "internal/secret", "internal/address", "internal/pause", "internal/text", "internal/mapping"}, outside: []string{mysqlGo}},
	"internal/rediscache":    {own: []string{"internal/secret", "client/api", "internal/pause", "internal/address", "internal/mapping"}, outside: []string{goRedis}},

	"internal/textfile":   {outside: []string{"golang.org/x/text/"}},
	"internal/address":    {own: []string{"internal/textfile"}, outside: []string{"golang.org/x/term"}},
	"internal/appfile":    {own: []string{"client/api", "fsm", "internal/mapping", "internal/text", "internal/textfile", "internal/yamlfile", "reconcile/schedule"}},
	"internal/yamlfile":   {outside: []string{yamlLib}},
	"client/pacing":       {},
	"internal/overload":   {},
	"internal/trunk":      {},
	"client/token":        {},                                                          // the nodes and the SDK read tokens with the same code
	"internal/clusterkey": {own: []string{"client/token", "fsm", "internal/textfile"}}, // identifies nodes and administrators

	// Layer 2.
	"internal/page":           {own: []string{"internal/access", "internal/cache/removal", "internal/mapping", "client/api", "client/token", "internal/explain", "internal/text", "internal/yamlfile"}}, // only a client of the API
	"internal/cache/compare":  {own: []string{"internal/cache/orphan", "internal/cache/spot", "fsm", "internal/leader", "internal/mapping", "internal/mapping/forms", "internal/mysql", "internal/rediscache"}},
	"internal/solo":           {own: []string{"fsm"}}, // the replicated state in one process, without a cluster
	"httpapi":                 {own: []string{"internal/leader", "internal/coalesce", "internal/secret", "internal/cache/orphan", "internal/cache/removal", "client/pacing", "internal/overload", "internal/mapping", "internal/address", "internal/reach", "internal/pause", "client/api", "client/token", "fsm", "internal/access", "internal/explain", "internal/cache/health", "internal/text", "internal/trunk", "reconcile/bound", "reconcile/schedule", "internal/replica"}, outside: []string{gin, huma, prometheus, errgroup}},
	"outbox":                  {own: []string{"internal/incident", "internal/cache/shard", "internal/text", "internal/cache/health", "internal/pause", "internal/leader", "internal/mapping/forms", "fsm", "internal/mapping", "internal/mysql", "internal/rediscache"}, outside: []string{gobreaker, errgroup}},
	"reconcile":               {own: []string{"internal/coalesce", "internal/incident", "internal/cache/observe", "internal/cache/orphan", "internal/cache/shard", "internal/text", "internal/cache/health", "internal/cache/compare", "internal/pause", "internal/leader", "internal/cache/spot", "fsm", "internal/mapping", "internal/mapping/forms", "internal/mysql", "reconcile/schedule", "internal/rediscache"}, outside: []string{errgroup, xTime}},
	"reconcile/bound":         {},
	"reconcile/schedule":      {outside: []string{robfigCron}},
	"internal/reaper":         {own: []string{"internal/pause", "internal/mapping/forms", "internal/leader", "fsm", "internal/mapping", "internal/text", "internal/mysql", "internal/rediscache"}, outside: []string{errgroup}},
	"outbox/failover":         {own: []string{"internal/incident", "internal/binlog", "internal/cache/observe", "client/api", "internal/leader", "internal/address", "internal/cache/health", "internal/mapping", "internal/text", "fsm", "internal/mysql", "internal/rediscache"}, outside: []string{errgroup}},
	"internal/alert":          {own: []string{"internal/leader", "internal/cache/health", "internal/explain", "internal/pause", "client/api", "fsm"}, outside: []string{errgroup}},
	"internal/cache/catalog":  {own: []string{"internal/pause", "internal/coalesce", "internal/cache/observe", "internal/cache/orphan", "internal/tempo", "internal/cache/shard", "internal/cache/claim", "internal/cache/health", "internal/leader", "internal/cache/adopt", "internal/address", "internal/mapping/forms", "client/api", "fsm", "internal/mapping", "internal/mysql", "internal/rediscache", "internal/text"}, outside: []string{semaphores}},
	"internal/cache/health":   {own: []string{"internal/explain", "internal/cache/observe", "internal/cache/orphan", "internal/secret", "internal/tempo", "internal/mapping/forms", "internal/pause", "internal/leader", "internal/cache/spot", "client/api", "fsm", "internal/mapping", "internal/text"}},
	"internal/binlog":         {own: []string{"internal/coalesce", "internal/secret", "internal/address", "internal/pause", "fsm", "internal/mapping", "internal/mysql"}, outside: []string{errgroup, "github.com/klauspost/compress/zstd", "github.com/go-mysql-org/go-mysql/", "golang.org/x/text/"}},
	"internal/cache/plan":     {own: []string{"internal/cache/orphan", "internal/secret", "internal/mapping/forms", "internal/cache/adopt", "internal/cache/health", "client/api", "fsm", "internal/cache/catalog", "internal/mapping", "internal/text"}},
	"internal/agent":          {own: []string{"client", "client/api", "internal/pause", "internal/text"}, outside: []string{unix}},
	"internal/incident":       {own: []string{"client/api", "fsm", "internal/address", "internal/mysql", "internal/rediscache", "internal/text"}},
	"internal/coalesce":       {outside: []string{errgroup}},
	"internal/tempo":          {},
	"internal/pause":          {},
	"internal/cache/orphan":   {own: []string{"internal/mapping", "internal/mapping/forms", "internal/secret", "internal/text"}},
	"internal/cache/spot":     {own: []string{"fsm"}},
	"internal/cache/observe":  {silent: true, own: []string{"fsm"}},
	"internal/cache/overflow": {own: []string{"internal/cache/observe", "internal/leader", "fsm"}},
	"outbox/capture":          {own: []string{"internal/coalesce", "internal/incident", "internal/cache/observe", "internal/cache/shard", "internal/leader", "internal/pause", "internal/cache/overflow", "fsm", "internal/binlog", "internal/mapping", "internal/mysql", "internal/text"}, outside: []string{errgroup}},
	"outbox/relay":            {own: []string{"internal/pause", "internal/cache/observe", "internal/incident", "internal/mapping", "internal/leader", "internal/cache/overflow", "internal/text", "fsm", "internal/mysql"}, outside: []string{errgroup}},
	"client":                  {own: []string{"client/internal/statement", "client/pacing", "client/api", "client/bootclock", "client/internal/mysqlerr", "client/token"}}, // applications that import it get no other package
	"client/bootclock":        {},
	"client/ginquiesce":       {own: []string{"client"}, outside: []string{gin}},
	"client/breaker":          {own: []string{"client"}, outside: []string{gobreaker}},
	"client/grpcquiesce":      {own: []string{"client"}, outside: []string{grpcGo}},                                                                                                                                                                                                      // a module of its own
	"quiescetest":             {own: []string{"internal/reach", "internal/replica", "internal/cache/health", "internal/leader", "internal/mapping", "client/api", "fsm", "httpapi"}},                                                                                                     // for tests only: the HTTP API and the state machine
	"client/fence":            {own: []string{"client/internal/mysqlerr"}},                                                                                                                                                                                                               // applications that guard rows with it import only database/sql
	"client/redisquiesce":     {own: []string{"client/internal/statement", "client", "client/api", "client/fence", "client/internal/codec", "client/internal/keytemplate"}, outside: []string{goRedis, "github.com/maypok86/otter/v2", "google.golang.org/protobuf/encoding/protowire"}}, // shares the types of tokens and refusals

	"internal/cache/removal":    {own: []string{"client/api", "internal/mapping", "internal/text"}}, // only a client of the API
	"internal/cache/shard":      {own: []string{"fsm", "internal/mapping", "internal/mysql", "internal/text"}},
	"internal/cache/querycache": {own: []string{"fsm", "internal/leader", "internal/mapping", "internal/pause", "internal/rediscache", "internal/text"}},

	"internal/cache/repeat": {own: []string{"internal/tempo", "internal/leader", "fsm", "internal/address", "internal/mapping", "internal/mysql", "internal/pause"}},
	"internal/cache/survey": {own: []string{"internal/appfile", "internal/cache/catalog", "internal/cache/orphan", "internal/cache/plan", "internal/cache/shard", "internal/solo",
		"client/api", "fsm", "internal/cache/adopt", "internal/cache/compare", "internal/mapping", "internal/mapping/forms", "internal/mysql",
		"internal/pause", "internal/rediscache", "internal/explain", "internal/text"}, outside: []string{errgroup}},
	"internal/cache/adopt": {own: []string{"internal/tempo", "internal/cache/observe", "internal/cache/orphan", "internal/secret", "internal/cache/compare", "internal/cache/shard", "internal/leader", "client/api", "fsm", "internal/mapping", "internal/mapping/forms", "internal/mysql", "internal/pause",
		"internal/rediscache", "internal/text", "internal/yamlfile"}},

	// Layer 3.
	"internal/node/config":            {own: []string{"internal/mapping", "internal/address", "internal/alert", "internal/mysql", "internal/reaper", "internal/rediscache", "internal/replica", "internal/textfile", "internal/yamlfile", "outbox/relay", "reconcile"}},
	"internal/node/config/configtest": {},
	"cmd/node":                        {own: []string{"internal/node/nodecmd"}},
	"internal/node/setup": {own: []string{"internal/textfile", "internal/node/config", "client/token", "internal/address", "internal/binlog", "internal/clusterkey", "internal/mysql",
		"internal/rediscache", "internal/text", "internal/textfile"}, outside: []string{"go.yaml.in/yaml/v3"}},
	"cmd/quiesce-node":      {own: []string{"internal/node/nodecmd"}},
	"internal/node/nodecmd": {own: []string{"internal/mapping", "internal/address", "internal/mysql", "internal/node/setup", "client/token", "fsm", "httpapi", "internal/clusterkey", "internal/node/config", "internal/node/devcluster", "internal/node", "internal/replica", "internal/replica/store", "internal/text"}, outside: []string{"golang.org/x/term"}},
	"internal/node": {own: []string{"internal/cache/spot", "internal/incident", "internal/cache/orphan", "internal/overload", "internal/cache/shard", "internal/cache/querycache", "transport", "internal/cache/claim", "internal/explain", "internal/cache/adopt", "internal/cache/repeat", "internal/address", "internal/reach", "internal/cache/plan", "internal/page", "internal/binlog", "outbox/capture", "internal/cache/health", "internal/cache/catalog", "internal/node/config", "internal/alert", "client/api", "client/token", "internal/clusterkey", "internal/reaper", "outbox/failover", "fsm", "httpapi", "internal/text", "internal/mapping", "internal/mysql", "outbox", "reconcile", "internal/rediscache", "outbox/relay", "internal/replica", "internal/replica/store"},
		outside: []string{errgroup, prometheus, unix}}, // metrics of tasks, which httpapi does not have
	"internal/node/devcluster": {own: []string{"internal/pause", "client", "internal/node/config", "internal/node"}},
	"cmd/quiesce/guard":        {own: []string{"client/bootclock"}, outside: []string{unix}},
	"cmd/quiesce":              {own: []string{"internal/coalesce", "internal/secret", "internal/cache/orphan", "internal/cache/removal", "internal/cache/adopt", "internal/cache/survey", "internal/zone", "internal/appfile", "internal/agent", "internal/address", "internal/pause", "internal/cache/plan", "internal/binlog", "client/api", "client", "client/token", "cmd/quiesce/guard", "fsm", "internal/access", "internal/clusterkey", "internal/text", "internal/mapping", "internal/mapping/forms", "internal/mysql", "reconcile", "reconcile/bound", "internal/rediscache", "internal/solo", "internal/page", "internal/explain", "internal/textfile", "internal/yamlfile"}, outside: []string{cobra, errgroup, semaphores, yamlLib, unix}}, // quiesce reconciliation once
	"cluster_test":             {own: []string{"client/api", "client", "cluster_test/chaos", "cluster_test/harness", "cluster_test/rolling", "cluster_test/services"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/harness":     {own: []string{"internal/tempo", "cluster_test/pool", "cluster_test/tier", "client/api", "client", "client/token", "internal/clusterkey", "cluster_test/links"}, outside: []string{unix}},
	"cluster_test/chaos":       {own: []string{"client/api", "client/token", "cluster_test/harness", "cluster_test/history"}},
	"cluster_test/history":     {outside: []string{porcupine}},
	"cluster_test/links":       {},
	"cluster_test/tier":        {},
	"cluster_test/pool":        {},
	"cluster_test/report":      {own: []string{"cluster_test/pool", "cluster_test/tier"}},
	"cluster_test/releases":    {},
	"cluster_test/protocol":    {},
	"cluster_test/firstuse":    {},
	"cluster_test/socket":      {},
	"cluster_test/replies":     {},
	"cluster_test/ordinary":    {},
	"cluster_test/outage":      {},
	// These packages have only tests. The SDK is a module of its own, and its tests must not import the server.
	"cluster_test/modproxy": {}, "cluster_test/openapi": {}, "cluster_test/sdk": {}, "cluster_test/sdk/fence": {}, "cluster_test/sdk/ginquiesce": {}, "cluster_test/sdk/locks": {}, "cluster_test/sdk/redisquiesce": {},
	"cluster_test/services": {own: []string{"cluster_test/pool", "cluster_test/tier", "cluster_test/harness"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/tutorial": {own: []string{"cluster_test/checks", "cluster_test/harness", "cluster_test/services"}, outside: []string{mysqlGo}},
	"cluster_test/frameworks": {own: []string{"client/api", "cluster_test/checks", "cluster_test/harness", "cluster_test/services",
		"internal/pause"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/traffic":   {},
	"cluster_test/oracle":    {outside: []string{goRedis}}, // independent of the product, which it checks
	"cluster_test/abuse":     {own: []string{"client/api", "client/token", "cluster_test/harness", "internal/clusterkey"}},
	"cluster_test/operators": {own: []string{"client/api", "cluster_test/harness", "fsm"}}, // fsm.Level
	"cluster_test/partitions": {own: []string{"client", "client/api", "cluster_test/harness", "cluster_test/services", "internal/pause"},
		outside: []string{mysqlGo, goRedis}},
	"cluster_test/rolling":         {own: []string{"client/api", "cluster_test/harness", "cluster_test/services", "cluster_test/traffic"}, outside: []string{mysqlGo}},
	"cluster_test/syncchaos/aging": {own: []string{"client", "client/redisquiesce", "internal/pause"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/syncchaos": {own: []string{"cluster_test/syncchaos/aging", "client", "client/api", "client/redisquiesce", "cluster_test/harness", "cluster_test/oracle", "cluster_test/services",
		"cluster_test/bystanders", "cluster_test/syncchaos/ledger", "cluster_test/syncchaos/writer", "cluster_test/syncchaos/reader", "internal/pause"},
		outside: []string{mysqlGo, goRedis}},
	"cluster_test/syncchaos/ledger": {},
	"cluster_test/syncchaos/writer": {own: []string{"client", "cluster_test/syncchaos/ledger"}, outside: []string{mysqlGo}},
	"cluster_test/syncchaos/reader": {own: []string{"client", "client/token", "cluster_test/syncchaos/ledger", "cluster_test/syncchaos/writer",
		"internal/pause"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/lifecycle": {own: []string{"client", "client/token", "fsm", "internal/reaper", "client/api", "cluster_test/harness", "cluster_test/oracle",
		"cluster_test/bystanders", "cluster_test/services"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/bystanders":        {outside: []string{goRedis}},
	"cluster_test/long":              {own: []string{"cluster_test/harness", "cluster_test/tier"}},
	"cluster_test/nightly":           {own: []string{"cluster_test/harness", "cluster_test/schedule"}},
	"cluster_test/schedule":          {},
	"cluster_test/programs":          {},
	"cluster_test/stages":            {own: []string{"cluster_test/harness", "cluster_test/pool", "cluster_test/schedule"}},
	"cluster_test/checks":            {own: []string{"cluster_test/harness", "cluster_test/long", "cluster_test/tier"}},
	"cluster_test/containers":        {own: []string{"client/api", "cluster_test/checks", "cluster_test/harness", "cluster_test/services"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/containers/orders": {},
	"cluster_test/install":           {own: []string{"cluster_test/tutorial", "cluster_test/checks", "cluster_test/harness", "cluster_test/services"}, outside: []string{mysqlGo, goRedis}},
	"cluster_test/languages":         {own: []string{"cluster_test/checks", "cluster_test/harness", "cluster_test/services"}, outside: []string{mysqlGo}},
	"cluster_test/monitoring":        {own: []string{"cluster_test/checks", "cluster_test/harness", "cluster_test/services"}, outside: []string{mysqlGo}},
	"cluster_test/platforms":         {own: []string{"client/api", "client/token", "cluster_test/harness"}},
	"cluster_test/stopping":          {own: []string{"client/api", "cluster_test/harness", "cluster_test/traffic"}},
	"cluster_test/stopping/shop":     {own: []string{"client"}},
	"cluster_test/stopping/worker":   {own: []string{"client"}},
	"cluster_test/rolling/app":       {own: []string{"client", "client/fence"}, outside: []string{mysqlGo}},
	"cluster_test/demo": {own: []string{"client/api", "client", "cluster_test/harness", "cluster_test/oracle", "cluster_test/rolling", "cluster_test/services", "cluster_test/traffic"},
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
var exempt = map[string][]string{"client/api": {"net/http", "time"}, "internal/mapping": {"net/netip", "time"}, "internal/mapping/forms": {"time"}, "internal/text": {"time"}}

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
		"fsm":                  module + "internal/replica",
		"client/api":           "os/exec",
		"internal/mapping":     "net",
		"internal/replica":     module + "httpapi",
		"internal/mysql":       "github.com/redis/go-redis/v9",
		"outbox":               "github.com/hashicorp/raft",
		"httpapi":              module + "outbox",
		"client":               "golang.org/x/sync/errgroup",
		"cmd/node":             gin,
		"internal/replica/new": "fmt",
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

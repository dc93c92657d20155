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

// layers has the groups of packages from the top down. A package imports only from its own group, and from the rows below it.
var layers = [][]string{
	{"cluster_test", "cluster_test/demo", "cluster_test/manual", "cluster_test/releases"},
	{"cluster_test/cache", "cluster_test/cluster", "cluster_test/restart", "cluster_test/clients", "cluster_test/deploy", "cluster_test/run"},
	{"cluster_test/kit"},

	{"cmd", "quiescetest"},
	{"internal/node"},
	{"httpapi", "outbox", "reconcile", "internal/page", "internal/alert"},
	{"internal/cache", "internal/reaper", "internal/errorrate", "internal/selfreport"},
	{"internal/backend", "internal/cluster"},
	{"internal/explain"},
	{"fsm", "transport", "internal/mapping", "internal/agent", "reconcile/bound", "reconcile/schedule"},
	{"internal/util", "examples"},
	{"client"},
}

// owners has the folders that may use a technology, by the beginning of its import path. No other module may be imported.
var owners = map[string][]string{
	"github.com/hashicorp/raft":         {"internal/cluster/replica", "transport"},
	"github.com/hashicorp/go-hclog":     {"internal/cluster/replica/store", "transport/raftlog"},
	"go.etcd.io/bbolt":                  {"internal/cluster/replica/store"},
	module + "internal/cluster/replica": {"internal/cluster/replica", "internal/node", "httpapi", "quiescetest"}, // a task sees only a leader.Log
	module + "internal/cache/health":    {"internal/cache/health", "internal/node", "httpapi"},                   // a watcher reports through package observe

	"github.com/go-sql-driver/mysql":    {"internal/backend/mysql", "cluster_test", "examples"},
	"github.com/go-mysql-org/go-mysql/": {"internal/backend/binlog"},
	"github.com/redis/go-redis/":        {"internal/backend/rediscache", "client/redisquiesce", "cluster_test", "examples"},

	"github.com/gin-gonic/gin":       {"httpapi", "client/ginquiesce", "examples", "cluster_test/restart/badrelease/web"},
	"github.com/danielgtaylor/huma/": {"httpapi"},
	"github.com/prometheus/client_":  {"httpapi", "internal/node"},
	"github.com/spf13/":              {"cmd/quiesce"},
	"google.golang.org/grpc":         {"client/grpcquiesce"},

	"github.com/fxamacker/cbor/":       {"fsm"},
	"github.com/hashicorp/go-msgpack/": {"internal/mapping/forms"},
	"github.com/klauspost/compress/":   {"internal/mapping/forms", "internal/backend/binlog"},
	"google.golang.org/protobuf/":      {"client/redisquiesce", "client/internal/codec"},
	"go.yaml.in/yaml/":                 {"internal/util/yamlfile", "internal/node/setup", "cmd/quiesce"},

	"github.com/anishathalye/porcupine": {"cluster_test/kit/history"},
	"github.com/maypok86/otter/":        {"client/redisquiesce"},
	"github.com/robfig/cron/":           {"reconcile/schedule", "client/cronquiesce"},
	"github.com/sony/gobreaker/":        {"outbox", "client/breaker"},
	"github.com/tidwall/btree":          {"fsm"},
	"golang.org/x/":                     {"cmd", "httpapi", "internal", "outbox", "reconcile", "transport", "client/keycase", "cluster_test/kit/harness"},
}

// limit restricts a package further than its layer does.
type limit struct {
	own    []string // all that it may import from this module
	silent bool     // it must not import the packages in doesIO
}

var limits = map[string]limit{
	"client/api":              {silent: true},
	"fsm":                     {silent: true, own: []string{"internal/util/text"}},
	"internal/cache/observe":  {own: []string{"fsm", "internal/cluster/leader", "internal/mapping"}},
	"internal/cluster/access": {silent: true},
	"internal/explain":        {silent: true, own: []string{"client/api", "fsm", "internal/mapping", "internal/util/text"}},
	"internal/mapping":        {silent: true, own: []string{"client/keycase", "client/secretname", "internal/util/secret", "internal/util/text", "internal/util/zone"}},
	"internal/mapping/forms":  {silent: true, own: []string{"client/secretname", "internal/mapping", "internal/util/secret"}},
	"internal/util/secret":    {silent: true, own: []string{"internal/util/text"}},
	"internal/util/text":      {silent: true},

	// An application that imports one of these packages gets no other module.
	"client":       {own: []string{"client/api", "client/bootclock", "client/internal/mysqlerr", "client/internal/statement", "client/pacing", "client/token"}},
	"client/fence": {own: []string{"client/internal/mysqlerr"}},

	// These packages are only clients of the HTTP API.
	"internal/cache/removal": {own: []string{"client/api", "internal/mapping", "internal/util/text"}},
	"internal/page": {own: []string{"client/api", "client/token", "internal/cache/removal", "internal/cluster/access", "internal/explain",
		"internal/mapping", "internal/util/text", "internal/util/yamlfile"}},

	"cluster_test/kit/oracle": {}, // it is independent of the product, which it checks
}

// doesIO has the packages of the standard library that a silent package must not import. Packages below them count too.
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
	if len(packages) < len(slices.Concat(layers...)) {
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
		"fsm":                    module + "internal/util/pause",
		"client/api":             "os/exec",
		"internal/mapping":       "net",
		"internal/cluster/reach": module + "httpapi",
		"internal/backend/mysql": "github.com/redis/go-redis/v9",
		"outbox":                 "github.com/hashicorp/raft",
		"reconcile":              module + "internal/cluster/replica",
		"httpapi":                module + "outbox",
		"client":                 "golang.org/x/sync/errgroup",
		"cmd/node":               "github.com/gin-gonic/gin",
		"cmd/quiesce":            "example.com/unknown",
		"examples/orders":        module + "internal/util/text",
		"internal/new":           "fmt",
		"cluster_test/new":       "fmt",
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
func misplaced(p listed) (wrong []string) {
	name := strings.TrimPrefix(p.ImportPath, module)
	group, row := placeOf(name)
	if row < 0 {
		return []string{name + " belongs to no group of the layers"}
	}

	may, isLimited := limits[name]
	for _, path := range p.Imports {
		own, isOwn := strings.CutPrefix(path, module)
		itsGroup, itsRow := placeOf(own)
		isStandard := !strings.Contains(strings.Split(path, "/")[0], ".")
		users, isOwned := ownersOf(path)

		switch {
		case isOwn && itsGroup != group && itsRow <= row:
			wrong = append(wrong, fmt.Sprintf("%s imports %s, which is not below it", name, own))
		case isOwn && isLimited && !slices.Contains(may.own, own):
			wrong = append(wrong, fmt.Sprintf("%s imports %s, which its limits do not allow", name, own))
		case isStandard && may.silent && within(path, doesIO) && !slices.Contains(exempt[name], path):
			wrong = append(wrong, fmt.Sprintf("%s imports %s, and must do no I/O", name, path))
		case (isOwned || (!isOwn && !isStandard)) && !within(name, users):
			wrong = append(wrong, fmt.Sprintf("%s imports %s, which belongs elsewhere", name, path))
		}
	}
	return wrong
}

// placeOf returns the group of a package and its row in the layers, or -1.
func placeOf(name string) (group string, row int) {
	folders := strings.Split(name, "/")
	groups := []string{strings.Join(folders[:min(2, len(folders))], "/")}
	if folders[0] != "cluster_test" {
		groups = append(groups, folders[0])
	}

	for _, group := range groups {
		if row := slices.IndexFunc(layers, func(layer []string) bool { return slices.Contains(layer, group) }); row >= 0 {
			return group, row
		}
	}
	return "", -1
}

func ownersOf(path string) (folders []string, isOwned bool) {
	for prefix, folders := range owners {
		if strings.HasPrefix(path, prefix) {
			return folders, true
		}
	}
	return nil, false
}

// within reports whether a path is one of the packages or below one.
func within(path string, packages []string) bool {
	return slices.ContainsFunc(packages, func(p string) bool { return path == p || strings.HasPrefix(path, p+"/") })
}

// goList runs go list in a folder of the repository, with the go.mod of its module.
func goList(t *testing.T, folder string, arguments ...string) []listed {
	t.Helper()
	return goListIn(t, folder, "off", arguments...)
}

// goListIn takes the value of GOWORK. With "", the packages that were compiled for the tests are not compiled again.
func goListIn(t *testing.T, folder, workspace string, arguments ...string) []listed {
	t.Helper()
	command := exec.CommandContext(t.Context(), "go", append([]string{"list", "-json=ImportPath,Dir,Export,Imports,GoFiles"}, arguments...)...)
	command.Dir = filepath.Join("..", folder)
	command.Env = append(os.Environ(), "GOWORK="+workspace)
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

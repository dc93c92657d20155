package firstuse

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// Keys and values contain these words, which look harmless enough that no guess hides them.
const (
	plantedKey   = "plumkey"
	plantedValue = "plumvalue"
)

const plantedTables = `CREATE TABLE shop.accounts (id VARCHAR(40) PRIMARY KEY, note TEXT);
	INSERT INTO shop.accounts VALUES ('plumkey1', 'plumvalue'), ('plumkey2', 'plumvalue'), ('plumkey3', 'plumvalue');
	CREATE TABLE shop.pages (a VARCHAR(20), b VARCHAR(20), note TEXT, PRIMARY KEY (a, b)); INSERT INTO shop.pages VALUES ('plumkey', 'x', 'plumvalue');
	CREATE TABLE shop.carts (id VARCHAR(40) PRIMARY KEY); INSERT INTO shop.carts VALUES ('plumkey1')`

func TestSecrets_NoReaderSeesAKeyAndNothingKeepsAPassword(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(plantedTables)
	u.Must(t, `quiesce-node init --yes --outbox --mysql "$M" --redis "$R" --port `+freePort(t))
	u.withEnv("quiesce-node")
	u.Must(t, `printf 'log_level: debug\nwebhooks: [{url: "%s", lag: 1s}]\n' "$1" >> quiesce-node/node.yaml`, u.recordWebhooks("notices"))
	node := u.start("quiesce-node --config quiesce-node/node.yaml", "ready=true")

	u.leaveKeysBehind()
	readers := []string{u.newToken("all 'read:*'"), u.newToken("some read:accounts read:pages read:carts")}
	u.want("quiesce reconciliation ls -o json --all", 0, plantedKey+"3")
	u.want("quiesce cleanup ls -o json", 0, "visit:"+plantedKey+"1")
	u.want("quiesce audit -o json", 0, plantedKey+"2")
	u.checkRoutes(readers)

	// This Redis repeats the password in its error.
	echoing := services.OwnRedis(t, "--rename-command", "AUTH", "", "--rename-command", "HELLO", "")
	u.Must(t, `sed -i "s/$CACHE/$1/" quiesce-node/node.yaml`, echoing.Addr)
	must(t, node.Signal(syscall.SIGHUP))
	u.await("quiesce why", 0, "unknown command auth")
	u.want("quiesce reconciliation run accounts", 77, "unknown command auth")
	u.want("quiesce-node check --config quiesce-node/node.yaml", 1, "unknown command auth")
	u.await("cat notices", 0, "unknown command auth")
	u.checkRoutes(readers)

	u.Must(t, "quiesce backup save state.backup")
	u.Write(t, "log", node.Output())
	u.want(`grep -rlaF -e "$(sed -n 's/^mysql.main=//p' quiesce-node/passwords)" -e 'w#rd' -e 'w%23rd' log notices state.backup quiesce-node/data`, 1)
	for _, searched := range []string{"log", "state.backup", "quiesce-node/data"} {
		u.want("grep -rlaF 'unknown command auth' "+searched, 0) // so the search above could read the error there
	}
	u.want("grep -c plum notices", 1)
}

// leaveKeysBehind does what makes the cluster remember the key of a row or of Redis.
func (u *user) leaveKeysBehind() {
	u.Must(u.t, "quiesce cache add accounts; quiesce cache add pages --key 'page:{a}:{b}' --escape none")
	u.redis.Do("MSET", "visit:plumkey1", plantedValue, "cart:plumkey1", plantedValue, "cart:plumkey9", plantedValue)
	u.Must(u.t, "quiesce cache adopt carts --key 'cart:{id}'")
	u.exec("INSERT INTO shop.pages VALUES ('plumkey:', 'x', 'plumvalue')") // it cannot have a key

	u.redis.Do("DEL", "accounts:plumkey2")
	u.redis.Do("LPUSH", "accounts:plumkey2", plantedValue)
	u.exec("UPDATE shop.accounts SET note = 'plumvalue2'")
	u.redis.Do("SET", "accounts:plumkey8", plantedValue)

	// The cluster refuses a reconciliation while another one of the cache runs, so these requests are repeated.
	const ranged = `"range":{"from":["plumkey1"],"to":["plumkey4"]}`
	for _, request := range []string{
		`call /v1/cleanups -d '{"target":"cache","patterns":["visit:*"],"dry_run":true}'`,
		`call /v1/cleanups -d '{"target":"cache","patterns":["visit:plumkey1"],"dry_run":true}'`,
		`call /v1/mappings/accounts/schedule -X PUT -d '{"cron":"@daily",` + ranged + `}'`,
		`call /v1/reconciliations -d '{"mapping":"accounts",` + ranged + `}'`,
	} {
		u.await(withCurl+request+` -w ' status=%{http_code}'`, 0, " status=20")
	}

	// Some commands report the damage with their exit code.
	const exitKeyDiffers, exitDifferent = 1, 65
	u.await("quiesce key check accounts plumkey2", exitKeyDiffers, "accounts:plumkey2")
	u.want("quiesce key timeline accounts plumkey2", 0)
	u.await("quiesce outbox dead replay --all; quiesce audit -o json", 0, "the first of ")
	u.await("quiesce reconciliation run pages", exitDifferent)
	u.await("quiesce cache repair carts --yes", exitDifferent, "awaits approval")
	u.await("quiesce why", 0, "cart:"+plantedKey+"9")
}

func (u *user) newToken(arguments string) string {
	return regexp.MustCompile(`qt1\.[\w.-]+`).FindString(u.Must(u.t, "quiesce token new "+arguments))
}

// recordWebhooks returns a URL, and appends what is sent there to a file.
func (u *user) recordWebhooks(name string) string {
	file, err := os.OpenFile(filepath.Join(u.Dir, name), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	must(u.t, err)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(file, r.Body) }))
	u.t.Cleanup(func() {
		server.Close()
		_ = file.Close()
	})
	return server.URL
}

// checkRoutes fetches every GET route with each token, for every object that exists.
func (u *user) checkRoutes(tokens []string) {
	paths := u.everyPath("accounts", "pages", "carts", "main")
	leak := regexp.MustCompile(`.{0,200}(` + plantedKey + `|` + plantedValue + `|w#rd|w%23rd).{0,40}`)
	for _, token := range tokens {
		script := withCurl + `QUIESCE_TOKEN=$1; shift; for path; do echo; echo "$path"; call "$path" --max-time 2 -w ' %{http_code}' || true; done`
		out := u.Must(u.t, script, append([]string{token}, paths...)...)
		for _, found := range leak.FindAllString(out, -1) {
			u.t.Errorf("a token that may only read sees: %s", found)
		}
		if answered := strings.Count(out, " 200\n"); answered < 50 {
			u.t.Errorf("only %d of %d requests were answered:\n%s", answered, len(paths), out)
		}
	}
}

func (u *user) everyPath(names ...string) []string {
	var routes struct {
		Paths map[string]struct{ Get *struct{} }
	}
	must(u.t, json.Unmarshal([]byte(u.Must(u.t, withCurl+"call /openapi.json")), &routes))

	var ids []string
	for _, found := range regexp.MustCompile(`"id":(\d+)`).FindAllStringSubmatch(u.Must(u.t, withCurl+"call /v1/reconciliations; call /v1/cleanups"), -1) {
		ids = append(ids, found[1])
	}

	paths := []string{"/metrics", "/v1/events?index=1", "/v1/why?about=cluster", "/ui/", "/ui/caches", "/ui/activity", "/ui/servers"}
	forEach := func(subjects []string, forms ...string) {
		for _, form := range forms {
			for _, subject := range subjects {
				paths = append(paths, fmt.Sprintf(form, subject))
			}
		}
	}
	forEach(names, "/v1/why?about=cache/%s", "/ui/cache?name=%s", "/ui/dead-letters?name=%s")
	forEach(ids, "/v1/why?about=reconciliation/%s", "/ui/reconciliation?id=%s", "/ui/differences?id=%s")

	for path, methods := range routes.Paths {
		switch {
		case methods.Get == nil:
		case strings.Contains(path, "{name}"):
			forEach(names, strings.Replace(path, "{name}", "%s", 1))
		case strings.Contains(path, "{id}"):
			forEach(ids, strings.Replace(path, "{id}", "%s", 1))
		default:
			paths = append(paths, path)
		}
	}
	return paths
}

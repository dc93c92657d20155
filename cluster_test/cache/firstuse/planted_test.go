package firstuse

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// Each secret contains the word plum, which looks harmless, so only the names of tables and columns can hide it. The keys of sessions and
// authtoken_token are secret, and so are some values of users, logins, members and sms_codes. The table countries is their harmless twin.
const secretTables = `CREATE TABLE shop.sessions (id VARCHAR(700) PRIMARY KEY, visits INT);
	INSERT INTO shop.sessions VALUES ('plum1', 1), ('plum2', 1), ('plum3', 1), ('plum4', 1);
	CREATE TABLE shop.authtoken_token (` + "`key`" + ` VARCHAR(40) PRIMARY KEY, owner INT);
	INSERT INTO shop.authtoken_token VALUES ('plum1', 1), ('plum2', 2), ('plum3', 3), ('plum4', 4);
	CREATE TABLE shop.users (id INT PRIMARY KEY, name TEXT, password TEXT); INSERT INTO shop.users VALUES (1, 'Ada', 'plum');
	CREATE TABLE shop.logins (token VARCHAR(40) PRIMARY KEY, user_id INT, FOREIGN KEY (user_id) REFERENCES shop.users (id));
	INSERT INTO shop.logins VALUES ('plum', 1);
	CREATE TABLE shop.members (id INT PRIMARY KEY, name TEXT, password TEXT);
	INSERT INTO shop.members VALUES (1, 'Ada', 'plum'), (2, 'Bo', 'plum'), (3, 'Cy', 'plum'), (4, 'Di', 'plum');
	CREATE TABLE shop.sms_codes (id INT PRIMARY KEY, code VARCHAR(20)); INSERT INTO shop.sms_codes VALUES (1, 'plum');
	CREATE TABLE shop.countries (code VARCHAR(20) PRIMARY KEY, value TEXT); INSERT INTO shop.countries VALUES ('pear1', 'pear')`

// searcher runs commands as the administrator, and fails the test if one prints a secret.
type searcher struct{ *user }

var plantedSecret = regexp.MustCompile(`.{0,160}plum.{0,40}`)

func (s searcher) search(source, output string) {
	s.t.Helper()
	if found := plantedSecret.FindAllString(output, 3); found != nil {
		s.t.Errorf("%s shows a secret:\n%s", source, strings.Join(found, "\n"))
	}
}

// run also wants some parts in the output, which prove that the command has met the trouble.
func (s searcher) run(script string, parts ...string) {
	s.t.Helper()
	out, _ := s.Try(s.t, "set +e; "+script)
	s.search(script, out)
	for _, part := range parts {
		if !strings.Contains(out, part) {
			s.t.Errorf("%s: got this, want %q in it:\n%s", script, part, out)
		}
	}
}

func TestSecrets_AppearOnlyWhereTheirKeyWasAskedFor(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := searcher{newUser(t)}
	s.exec(secretTables)
	s.Must(t, `quiesce-node init --yes --mysql "$M" --redis "$R" --port `+freePort(t))
	s.withEnv("quiesce-node")
	s.Must(t, `printf 'log_level: debug\nwebhooks: [{url: "%s", lag: 1s}]\n' "$1" >> quiesce-node/node.yaml`, s.recordWebhooks("notices"))

	// A spot check would repair the planted keys, or ask about them, before the command that is meant to find them.
	s.Must(t, `echo 'reconcile: {spot_checks_per_second: 0}' >> quiesce-node/node.yaml`)
	node := s.start("quiesce-node --config quiesce-node/node.yaml", "ready=true")

	s.surveyAndAdopt()
	s.planAndAdd()
	s.damageKeys()
	s.searchReports()

	// A changed format shows a value before and after.
	s.exec("ALTER TABLE shop.sessions MODIFY visits TEXT; ALTER TABLE shop.sms_codes MODIFY code VARBINARY(20)")
	s.run("quiesce cache add sessions --dry-run", "the key looks secret")
	s.run("quiesce cache add sms_codes --dry-run", "the column looks secret")
	s.run("quiesce cache status; quiesce why", "sms_codes")

	s.run("quiesce cache rm sessions --keys --yes; quiesce cleanup ls -o json; quiesce audit -o json", "sessions")
	s.hideKeysWithPlainNames()
	s.showHarmlessTwins()
	s.searchSpotCheck(node)
	s.run("cat notices", "dead_letter", "awaiting_approval")
	s.search("the node's log", node.Output())
}

// searchSpotCheck turns the spot checks on, and lets one find a wrong key that is secret.
func (s searcher) searchSpotCheck(node *harness.Process) {
	s.run("quiesce cache add resets --overwrite --no-schedule")
	s.Must(s.t, "sed -i /spot_checks_per_second/d quiesce-node/node.yaml")
	must(s.t, node.Signal(syscall.SIGHUP))

	s.redis.Do("SET", "resets:plum", `{"token":"plum","email":"a@b.c","tries":2}`)
	s.await("quiesce cache status resets", 0, "a spot check has found")
	s.run("quiesce cache status resets; quiesce cache status resets -o json; quiesce why", "resets:{token}")
}

// hideKeysWithPlainNames has secret keys in which no word suggests a secret, so only their columns can hide them.
func (s searcher) hideKeysWithPlainNames() {
	s.exec(`CREATE TABLE shop.gates (token VARCHAR(40) PRIMARY KEY, floor INT); INSERT INTO shop.gates VALUES ('pluma', 1), ('plumb', 2);
		CREATE TABLE shop.resets (token VARCHAR(40) PRIMARY KEY, email TEXT, tries INT); INSERT INTO shop.resets VALUES ('plum', 'a@b.c', 1);
		CREATE TABLE shop.doors (token VARCHAR(40) PRIMARY KEY, id INT UNIQUE, wing TEXT); INSERT INTO shop.doors VALUES ('plum1', 1, 'west wing');
		CREATE TABLE shop.lg (id INT PRIMARY KEY, user_id INT, token VARCHAR(40), UNIQUE (user_id, token)); INSERT INTO shop.lg VALUES (1, 1, 'plum1')`)
	for _, token := range []string{"plum8e7d6c5b4a39281706f5e4d3c2b1", "plum8e7d6c5b4a39281706f5e4d3c2b2"} {
		s.redis.Do("SET", "resets:"+token, fmt.Sprintf(`{"token":%q,"email":"a@b.c","tries":1}`, token))
	}
	s.redis.Do("MSET", "gates:pluma", `{"token":"pluma","floor":1}`, "gates:plumb", `{"token":"plumb","floor":2}`,
		"gates:plumc", `{"token":"plumc","floor":3}`, "gates_plumd", "1", "doors:plum1", `{"id":1,"wing":"west wing"}`)

	const survey = `quiesce cache survey --mysql "$M" --redis "$R" --values`
	s.run(survey, "a key resets:* has no row", "gates:{token}")
	s.run(survey + " -o json")
	s.run(survey+" -f adopted.yaml", "gates:*", "countries:")

	s.run("quiesce cache add lg --key 'lg:{user_id}:{token}'", "lg:{user_id}:{token}")
	s.run("quiesce cache adopt; quiesce cache adopt -o json", "gates:{token}")
	s.run("quiesce cache rm lg --keys --yes; quiesce cleanup ls -o json", "lg:*")
	s.run("quiesce cleanup new --target cache --pattern 'gates*'; quiesce cleanup ls -o json", "some of the keys")
}

// searchCursor searches the cursor of a list that has at least two rows of sessions, and follows it.
func (s searcher) searchCursor(list string) {
	s.t.Helper()
	path := list + "?mapping=sessions&limit=1"
	var cursor string
	harness.Until(s.t, "a second page of "+list, func() bool {
		var page api.Page
		must(s.t, json.Unmarshal([]byte(s.Must(s.t, withCurl+"call '"+path+"'")), &page))
		cursor = page.Cursor
		return cursor != ""
	})

	decoded, err := base64.RawURLEncoding.DecodeString(cursor)
	must(s.t, err)
	s.search("the cursor of "+list, string(decoded))
	s.run(withCurl+"call '"+path+"&cursor="+cursor+"'", "[hidden]")
}

// showHarmlessTwins has tables whose names only resemble those with secret keys.
func (s searcher) showHarmlessTwins() {
	s.exec(`CREATE TABLE shop.gate_types (id INT PRIMARY KEY, label TEXT, width INT); INSERT INTO shop.gate_types VALUES (1, 'sliding gate', 30);
		CREATE TABLE shop.user_sessions (id INT PRIMARY KEY, ip TEXT); INSERT INTO shop.user_sessions VALUES (1, 'here')`)
	s.redis.Do("MSET", "gate:type:1", `{"id":1,"label":"sliding gate","width":30}`, "us:1", `{"id":1,"ip":"there"}`)
	s.run(`quiesce cache survey --mysql "$M" --redis "$R"`, "gate:type:{id}")

	s.Write(s.t, "serial.yaml", `{table: user_sessions, key: "us:{id}", primary_key: [id], mode: write_through, encoding: json, columns: [id, ip]}`)
	s.run(`quiesce reconciliation once --mysql "$M" --redis "$R" -f serial.yaml`, "us:1", "there")
}

// surveyAndAdopt has an application fill Redis. One key of each table is stale, and one has no row.
func (s searcher) surveyAndAdopt() {
	for i, name := range []string{"Ada", "Bo", "Cy", "Di", "Ed"} {
		s.redis.Do("SET", fmt.Sprint("authtoken_token:plum", i+1), fmt.Sprintf(`{"key":"plum%d","owner":%[1]d}`, i+1))
		s.redis.Do("SET", fmt.Sprint("member:", i+1), fmt.Sprintf(`{"id":%d,"name":%q,"password":"plum"}`, i+1, name))
		s.redis.Do("SET", fmt.Sprint("t:plum", i+1), fmt.Sprintf(`{"key":"plum%d","owner":%[1]d}`, i+1))
	}
	s.exec("UPDATE shop.members SET password = 'plum2' WHERE id = 1; UPDATE shop.members SET name = 'Bob' WHERE id = 2")
	s.exec("UPDATE shop.authtoken_token SET owner = 9 WHERE owner = 1")
	s.Write(s.t, "adopted.yaml", `caches: {authtoken_token: {adopt: ["t:{key}"]}, members: {adopt: ["member:{id}"], exclude: [password]}}`)

	const survey = `quiesce cache survey --mysql "$M" --redis "$R" --values`
	s.run(survey, "member:1 differs in password", `MySQL has "Bob"`)
	s.run(survey+" -o json", "member:1")
	s.run(survey+" -f adopted.yaml", "t:{key}")
	s.run("quiesce cache adopt authtoken_token --dry-run")
	s.run("quiesce cache adopt authtoken_token --key 't:{key}' --dry-run", "without a row")
	s.run("quiesce apply -f adopted.yaml --show-rows --yes", "without a row")
}

func (s searcher) planAndAdd() {
	for key, value := range map[string]string{"sessions:plum1": "of another program", "sessions:plum9": `{"id":"plum9","visits":1}`} {
		s.redis.Do("SET", key, value)
		s.run("quiesce cache add sessions --dry-run", "[hidden]")
		s.run(withCurl + `call /v1/caches/sessions/plan -d '{"table":"sessions"}'; call '/ui/plan?source=main&table=sessions'`)
		s.redis.Do("DEL", key)
	}
	s.redis.Do("SET", "sessions:plum1", `{"plum2":1}`)
	s.run("quiesce cache add sessions --dry-run", "[hidden] holds")
	s.run(withCurl+`call /v1/caches/sessions -X PUT -d '{"table":"sessions"}'`, "cache_refused")
	s.redis.Do("DEL", "sessions:plum1")

	s.run("quiesce cache add sessions")
	s.run("quiesce cache add users --embed logins", "logins.token is left out", "Ada")
	s.run("quiesce cache add countries", `{"code":"pear1","value":"pear"}`)
	s.search("the key users:1", s.redis.Get("users:1"))

	// This secret has no mask, as in a cache that was declared when it counted as harmless.
	s.Write(s.t, "codes.json", `{"source": "main", "table": "sms_codes", "target": "cache", "key": "sms:{id}", "primary_key": ["id"],
  "mode": "write_through", "encoding": "json", "way": "binlog", "columns": [{"name": "id"}, {"name": "code"}]}`)
	s.run(withCurl+"quiesce mapping check sms_codes -f codes.json; call /v1/mappings/sms_codes -X PUT -d @codes.json; "+
		"quiesce cache repair sms_codes --yes", "***")
	s.run("echo 'caches: {sms_codes: {key: \"sms:{id}\"}}' | quiesce apply -f - --yes", `exclude: ["code"]`)
}

// damageKeys causes dead letters, a row without a key, differences and questions.
func (s searcher) damageKeys() {
	s.want("quiesce cache wait sms_codes", 0) // the leader may still be repairing it
	s.redis.Do("MSET", "sessions:plum2", `{"id":"plum2","visits":7}`, "sessions:plum3", `{"id":"plum3","visits":7}`,
		"sessions:plum9", `{"id":"plum9","visits":7}`, "sms:1", `{"id":1,"code":"plum2"}`, "users:1", `{"id":1,"name":"Al","password":"plum"}`)
	s.run("quiesce reconciliation run sms_codes", "***")
	s.run("quiesce reconciliation run users", "Al")
	s.run("quiesce reconciliation run sessions --orphans", "[hidden]")
	s.redis.Do("MSET", "sessions:plum2", `{"id":"plum2","visits":8}`, "sessions:plum3", `{"id":"plum3","visits":8}`)
	s.run(`quiesce reconciliation run sessions --repair --cap 1 --cap-percent 0`, "approval")
	s.run("quiesce why; quiesce reconciliation ls -o json")
	s.want(`quiesce reconciliation cancel "$(quiesce reconciliation ls sessions | awk '/approval/ {print $1; exit}')"`, 0)

	for _, key := range []string{"sessions:plum1", "sessions:plum4", "countries:pear1"} {
		s.redis.Do("DEL", key)
		s.redis.Do("LPUSH", key, "plum")
	}
	s.exec("UPDATE shop.sessions SET visits = 2; UPDATE shop.countries SET value = 'pears'")
	s.await("quiesce outbox dead ls", 0, "sessions", "pear1")
	s.run("quiesce cache status sessions", "Row [hidden]")
	s.run("quiesce cache status countries", "Row pear1")
	s.searchCursor("/v1/outbox/dead")
	s.want("quiesce outbox pause --mapping sessions && quiesce outbox dead replay --mapping sessions", 0)
	s.searchCursor("/v1/outbox/events")
	s.want("quiesce outbox resume --mapping sessions", 0)
	s.await("quiesce outbox dead ls", 0, "sessions")
	s.exec("INSERT INTO shop.sessions VALUES (REPEAT('plum', 150), 1)")

	s.redis.Do("MSET", "t:plum8", "a draft", "member:9", `{"id":9,"draft":true,"password":"plum"}`)
	for _, cache := range []string{"authtoken_token", "members"} {
		s.run("quiesce cache repair --yes "+cache, "awaits approval")
	}

	// Here a person asks for the very key.
	s.await("quiesce key check sessions plum2", 0, "sessions:plum2")
	s.want("quiesce key timeline sessions plum2", 0)
}

// searchReports runs each command that reports, and fetches each route of the API and of the page.
func (s searcher) searchReports() {
	caches := []string{"sessions", "authtoken_token", "users", "members", "sms_codes"}
	commands := []string{"cache status", "cache ls", "why", "status", "outbox ls", "outbox dead ls", "reconciliation ls --all", "export",
		"cleanup new --target cache --pattern 'sessions:*'", "cleanup ls"}
	for _, cache := range caches {
		commands = append(commands, "cache status "+cache, "why cache/"+cache, "mapping check "+cache)
	}
	for _, found := range regexp.MustCompile(`"id":(\d+)`).FindAllStringSubmatch(s.Must(s.t, withCurl+"call /v1/reconciliations"), -1) {
		commands = append(commands, "reconciliation show "+found[1], "reconciliation differences "+found[1], "reconciliation differences --all "+found[1])
	}
	for _, command := range commands {
		s.run("quiesce " + command + "; quiesce " + command + " -o json")
	}

	for _, path := range s.everyPath(caches...) {
		if path != "/v1/cluster/backup" { // it has the whole state
			s.run(withCurl + "call '" + path + "' --max-time 2")
		}
	}

	s.run("quiesce outbox dead replay --mapping sessions --dry-run", "one of them")
	s.run("quiesce outbox dead replay --mapping sessions; quiesce audit; quiesce audit -o json", "outbox.replay", "keys.check")
}

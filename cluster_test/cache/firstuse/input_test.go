package firstuse

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestZone_OfAFileAndAnAddressIsTheSameInEveryCommand(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(`CREATE TABLE shop.events (id INT PRIMARY KEY, at DATETIME); INSERT INTO shop.events VALUES (1, '2026-01-01 12:00:00')`)
	u.want(`quiesce-node init --yes --mysql "$M?serverTimezone=Asia/Shanghai" --redis "$R" --port `+freePort(t), 0)
	node := u.start("quiesce-node --config quiesce-node/node.yaml", "ready=true")
	u.withEnv("quiesce-node")
	const local, utc = `{"id":1,"at":"2026-01-01T12:00:00+08:00"}`, `{"id":1,"at":"2026-01-01T12:00:00Z"}`

	// A file without a zone means that of the address.
	const table = "source: main\ntarget: cache\ntable: events\nprimary_key: [id]\nmode: write_through\nencoding: json\nowns_prefix: true\n" +
		"columns: [{name: id}, {name: at, format: rfc3339}]\n"
	u.Write(t, "local.yaml", table+"key: 'local:{id}'")
	u.want("quiesce cache add local -f local.yaml", 0)
	u.wantValue("local:1", local)
	u.want(`quiesce reconciliation once --mysql "$M?serverTimezone=Asia/Shanghai" --redis "$R" -f local.yaml --confirm 10ms`, 0, "Asia/Shanghai")
	u.want(`quiesce reconciliation once --mysql "$M?loc=Local" --redis "$R" -f local.yaml`, 64, "name the zone")
	u.want("quiesce cache add local -f local.yaml && quiesce export", 0, "zone: Asia/Shanghai")

	// A declared UTC lasts until the cache needs it.
	u.want("quiesce cache add declared --table events && quiesce cache add declared --zone UTC --yes", 0)
	u.want("quiesce cache add declared --typed --yes", 0)
	u.wantValue("declared:1", utc)

	// A cache that was stored without a zone goes on writing UTC when the address gets one.
	moveTo := func(zone string) {
		must(t, node.Signal(syscall.SIGTERM))
		node.Wait(t, harness.ReadyWithin)
		u.Must(t, `sed -i -E "s,timezone=[A-Za-z/]+,timezone=$1," quiesce-node/node.yaml`, zone)
		node = u.start("quiesce-node --config quiesce-node/node.yaml", "ready=true")
	}
	moveTo("UTC")
	u.Write(t, "former.yaml", table+"key: 'former:{id}'")
	u.want("quiesce cache add former -f former.yaml", 0)
	moveTo("Asia/Shanghai")
	u.want("quiesce cache add former -f former.yaml", 0)
	u.want("quiesce export > all.yaml && quiesce diff -f all.yaml", 0, "Nothing to change")
	u.want("quiesce cache rm former --keys --yes && quiesce apply -f all.yaml --yes", 0)
	u.wantValue("former:1", utc)
}

func TestZone_OfAnAddressMakesNoCorrectKeyOfAnApplicationStale(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(`CREATE TABLE shop.events (id INT PRIMARY KEY, name TEXT, at DATETIME)`)

	// London has UTC in winter, so only some of the values suggest another zone.
	for id := 1; id <= 12; id++ {
		hourInUTC := 12
		if id >= 4 && id <= 10 {
			hourInUTC = 11
		}
		u.exec(fmt.Sprintf(`INSERT INTO shop.events VALUES (%d, 'event number %[1]d', '2026-%02[1]d-10 12:00:00')`, id))
		u.redis.Do("SET", fmt.Sprint("event:", id), fmt.Sprintf(`{"id":%d,"name":"event number %[1]d","at":"2026-%02[1]d-10T%d:00:00Z"}`, id, hourInUTC))
	}

	const survey = `quiesce cache survey --mysql "$M?serverTimezone=Europe/London" --redis "$R" --confirm 10ms`
	u.Write(t, "events.yaml", `caches: {events: {adopt: ["event:{id}"]}}`)
	u.want(survey+" --write guessed.yaml && cat guessed.yaml", 0, "event:{id}", "Europe/London")
	u.want(survey+" -f events.yaml", 0, "event:{id}")

	u.Write(t, "mapping.yaml", `{table: events, key: "event:{id}", primary_key: [id], mode: invalidate, compare: ["event:{id}"], encoding: json,
  columns: [id, name, at]}`)
	u.want(`quiesce reconciliation once --mysql "$M?serverTimezone=Europe/London" --redis "$R" -f mapping.yaml --confirm 10ms`, 0, "Europe/London")
}

func TestMappingApply_RefusesAPatternThatKeepsNothing(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(`CREATE TABLE shop.carts (id INT PRIMARY KEY)`)
	u.want(`quiesce-node init --yes --mysql "$M" --redis "$R" --port `+freePort(t), 0)
	u.start("quiesce-node --config quiesce-node/node.yaml", "ready=true")
	u.withEnv("quiesce-node")

	for keep, want := range map[string]string{
		"crat:*":             "fits no template",
		"cart:9[0-9]":        "write cart:9*",
		"cart:next,cart:max": "accepted",
	} {
		u.Write(t, "carts.yaml", `{source: main, target: cache, table: carts, primary_key: [id], key: "cart:{id}", mode: invalidate, `+
			`keep: ["`+keep+`"]}`)
		if got, _ := u.Try(t, "quiesce cache add carts -f carts.yaml && echo accepted"); !strings.Contains(got, want) {
			t.Errorf("keep %s: got %q, want %q in it", keep, got, want)
		}
	}
}

func TestInit_RefusesAPasswordThatItCannotStoreBeforeItCreatesAnything(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	for _, unfit := range []string{`ab #cd`, `"abc"`, `abc `} {
		u.redis.Do("ACL", "SETUSER", "default", ">"+unfit)
		u.want(`QUIESCE_REDIS_PASSWORD='`+unfit+`' quiesce-node init made --yes --mysql "$M" --redis "$CACHE" --port `+freePort(t), 64, "cannot hold")
	}

	u.want("test -e made", 1)
	if got := u.accounts(); got != 0 {
		t.Errorf("MySQL has %d new accounts, want none", got)
	}
}

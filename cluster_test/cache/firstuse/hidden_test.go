package firstuse

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestRepair_HidesATokenThatTheStatusHides(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(`CREATE TABLE shop.logins (owner INT, token VARCHAR(700), v INT, PRIMARY KEY (owner, token));
		CREATE TABLE shop.pages (slug VARCHAR(700) PRIMARY KEY, v INT)`)
	u.withNode("")
	u.want("quiesce cache add logins && quiesce cache add pages", 0)

	// These values are too long for a key.
	u.exec(`INSERT INTO shop.logins VALUES (7, REPEAT('s3cret', 100), 0); INSERT INTO shop.pages VALUES (REPEAT('public', 100), 0)`)
	u.await("quiesce cache status logins", 0, "token=[hidden]")

	if out, _ := u.Try(t, "quiesce cache repair logins -o json"); strings.Contains(out, "s3cret") || !strings.Contains(out, "not_comparable") {
		t.Errorf("got this, want a report in JSON without the token:\n%s", out)
	}
	for _, command := range []string{"cache repair logins", "cache repair --dry-run logins", "cache add logins --ttl 1h"} {
		out, _ := u.Try(t, "quiesce "+command)
		if strings.Contains(out, "s3cret") || !strings.Contains(out, "such as [hidden]") {
			t.Errorf("%s: got this, want an example without its token:\n%s", command, out)
		}
	}

	for command, want := range map[string]string{"cache repair pages": `such as row ["public`, "cache repair pages -o json": "public"} {
		if out, _ := u.Try(t, "quiesce "+command); !strings.Contains(out, want) {
			t.Errorf("%s: got this, want %q in it:\n%s", command, want, out)
		}
	}

	// This token fits into a key, whose value is wrong.
	u.exec(`DELETE FROM shop.logins; INSERT INTO shop.logins VALUES (8, 's3cret', 0)`)
	harness.Until(t, "the key exists", func() bool { return u.redis.Get("logins:8:s3cret") != "" })
	u.redis.Do("SET", "logins:8:s3cret", `{"owner":8,"token":"s3cret","v":5}`)
	for _, command := range []string{"cache repair --dry-run logins -o json", "cache repair logins", "cache add logins --ttl 2h --dry-run"} {
		if out, _ := u.Try(t, "quiesce "+command); strings.Contains(out, "s3cret") || !strings.Contains(out, "logins") {
			t.Errorf("%s: got this, want a report without the token:\n%s", command, out)
		}
	}
}

func TestCacheAdd_CopiesASecretOnlyIfItIsNamed(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.exec(`CREATE TABLE shop.users (id INT PRIMARY KEY, password_hash VARCHAR(60), refreshToken TEXT, token_count INT, secretary VARCHAR(20));
		CREATE TABLE shop.devices (id INT PRIMARY KEY, user_id INT, APIKEY VARCHAR(40), FOREIGN KEY (user_id) REFERENCES shop.users (id));
		INSERT INTO shop.users VALUES (1, 'hunter2', 'r3fresh', 3, 'Bo'); INSERT INTO shop.devices VALUES (5, 1, 'k3y')`)
	u.withNode("")
	holds := func(want string) {
		t.Helper()
		u.await("quiesce cache wait", 0)
		if got := u.redis.Get("users:1"); got != want {
			t.Fatalf("users:1 is %s, want %s", got, want)
		}
	}
	const (
		without = `{"id":1,"token_count":3,"secretary":"Bo","devices":[{"id":5,"user_id":1}]}`
		with    = `{"id":1,"refreshToken":"r3fresh","token_count":3,"secretary":"Bo","devices":[{"id":5,"user_id":1}]}`
	)

	u.want("quiesce cache add users --embed devices", 0, "password_hash is left out, because it looks secret", "devices.APIKEY is left out",
		"--columns '*,refreshToken' caches it")
	holds(without)

	if out := u.Must(t, "quiesce cache add users --columns '*,refreshToken'"); strings.Contains(out, "r3fresh") {
		t.Errorf("it prints the secret:\n%s", out)
	}
	holds(with)

	u.want("quiesce cache add users && quiesce export | quiesce apply -f - --yes", 0)
	u.want("echo 'caches: {users: {embed: [devices]}}' | quiesce apply -f - --yes", 0, "refreshToken looks secret, and stays")
	holds(with)

	u.want("quiesce cache add users --exclude refreshToken", 0)
	holds(without)
}

package firstuse

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/tier"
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

	for _, command := range []string{"cache repair logins", "cache repair --dry-run logins", "cache add logins --ttl 1h"} {
		out, _ := u.Try(t, "quiesce "+command)
		if strings.Contains(out, "s3cret") || !strings.Contains(out, "such as [hidden]") {
			t.Errorf("%s: got this, want an example without its token:\n%s", command, out)
		}
	}

	for command, want := range map[string]string{"cache repair pages": `such as row ["public`, "cache repair logins -o json": "s3cret"} {
		if out, _ := u.Try(t, "quiesce "+command); !strings.Contains(out, want) {
			t.Errorf("%s: got this, want %q in it:\n%s", command, want, out)
		}
	}
}

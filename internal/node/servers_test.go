package node

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

// The password changes in its file while the node runs.
func TestSecrets_NewConnectionsUseWhatTheFileHoldsByThen(t *testing.T) {
	t.Parallel()
	mysql, redis := services.Require(t), services.OwnRedis(t, "--user", "app", "on", ">right", "~*", "+@all")
	account, server, _ := strings.Cut(mysql.MySQLDSN, "@")
	user, right, _ := strings.Cut(account, ":")
	ofMySQL, ofRedis := configtest.File(t, "wrong"), configtest.File(t, "wrong")
	text := configtest.WithStores(fmt.Sprintf(`dsn: "%s:${file:%s}@%s"`, user, ofMySQL, server), fmt.Sprintf(`addr: %q, username: app, password: "${file:%s}"`, redis.Addr, ofRedis))
	c, err := config.Load([]string{"-config", configtest.File(t, text)}, configtest.Env(), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	p, err := openServers(c)
	if err != nil {
		t.Fatal(err)
	}
	defer p.close()
	for _, ok := range []bool{false, true} {
		if _, err := p.sources["main"].Identity(t.Context()); (err == nil) != ok {
			t.Errorf("MySQL with the right password: %t, and it says %v", ok, err)
		}
		if _, err := p.targets["cache"].Identity(t.Context()); (err == nil) != ok {
			t.Errorf("Redis with the right password: %t, and it says %v", ok, err)
		}
		for path, password := range map[string]string{ofMySQL: right, ofRedis: "right"} {
			if err := os.WriteFile(path, []byte(password+"\n"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}

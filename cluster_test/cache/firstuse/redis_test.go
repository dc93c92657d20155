package firstuse

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

func TestMistakes_AClusterBehindAPlainURLIsNamedByEveryCommand(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	cluster := services.OwnRedis(t, "--cluster-enabled", "yes", "--cluster-port", freePort(t))
	cluster.Do("CLUSTER", "ADDSLOTSRANGE", 0, services.ClusterSlots-1)
	harness.Until(t, "the cluster serves", func() bool { return cluster.Serves("a") })
	const advice = " is a cluster; begin its address with redis+cluster://"
	command := `quiesce-node init made --yes --mysql "$M" --port ` + freePort(t) + " --redis "
	u.want(command+"redis://"+cluster.Addr, 1, "the Redis in --redis"+advice)
	u.want("test ! -e made", 0)
	u.want(command+"redis+cluster://"+cluster.Addr, 0, "checks passed")

	u.Must(t, "umask 077; sed 's/redis+cluster:/redis:/' made/node.yaml >made/plain.yaml")
	u.want("quiesce-node check made/plain.yaml", 1, "the Redis in targets.cache"+advice)
	node := u.start("quiesce-node --config made/plain.yaml", "ready=true")
	u.withEnv("made")
	u.want("quiesce cache add orders", 1, "the Redis in targets.cache"+advice)
	u.await("quiesce target ls", 0, advice)
	node.AwaitOutput(u.t, advice)
}

func TestMistakes_ACommandThatRedisRefusesInScriptsIsNamed(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	command := `quiesce-node init made --yes --mysql "$M" --port ` + freePort(t) + " --redis "
	for _, name := range []string{"TIME", "UNLINK", "HSET"} {
		renamed := services.OwnRedis(t, "--rename-command", name, "HIDDEN")
		u.want(command+"redis://"+renamed.Addr, 1, "the Redis in --redis refuses "+name+" in scripts")
	}
	u.want("test ! -e made", 0)
	u.want(command+`"$R"`, 0)
	u.start("quiesce-node --config made/node.yaml", "ready=true")
	u.withEnv("made")

	const check = "quiesce-node check made/node.yaml"
	for rules, says := range map[string]string{
		"-time":                     "refuses TIME in scripts",
		"-time resetkeys ~orders:*": "refuses TIME in scripts",
		"-hmget -pexpire":           "refuses HMGET, PEXPIRE in scripts",
		"-evalsha":                  "refuses to run scripts",
		"-script|load":              "refuses to run scripts",
	} {
		u.setRights("allkeys +@all " + rules)
		u.want(check, 1, "the Redis in targets.cache "+says)
	}
	u.setRights("allkeys +@all -hmget")
	u.want("quiesce cache add orders", 1, "refuses HMGET in scripts")

	u.setRights("+@all resetkeys ~orders:*") // an account can do without Quiesce's own keys
	u.want(check, 0)
	u.setRights("allkeys")
	u.redis.Do("CONFIG", "SET", "maxmemory", 1) // a full server refuses writes, but not their commands
	u.want(check, 0)
	if keys := u.redis.Keys("*check*"); len(keys) > 0 {
		t.Errorf("the check has written %q", keys)
	}
}

// setRights changes the rights of the account that the nodes have in Redis.
func (u *user) setRights(rules string) {
	u.t.Helper()
	command := []any{"ACL", "SETUSER", "default"}
	for rule := range strings.FieldsSeq(rules) {
		command = append(command, rule)
	}
	u.redis.Do(command...)
}

// twemproxy runs the program that is unpacked in $1 with its own libraries. $2 is the port of its statistics.
const twemproxy = `exec "$(find "$1" -name 'ld-linux*.so.*' -type f -print -quit)" --library-path "$(printf '%s:' "$1"/{,usr/}lib/*-linux-*)" \
	"$1/usr/sbin/nutcracker" --output proxy.log --conf-file proxy.yaml --stats-addr 127.0.0.1 --stats-port "$2"`

func TestMistakes_AProxyThatLacksCommandsIsNamed(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	proxy := harness.FreeAddr(t)
	u.Write(t, "proxy.yaml", fmt.Sprintf("cache:\n  listen: %s\n  redis: true\n  servers:\n    - %s:1\n", proxy, u.servers.RedisAddr))
	u.Start(t, twemproxy, services.Unpacked(t, "nutcracker"), freePort(t))
	const advice = " may name a proxy such as twemproxy, which cannot be used"
	command := `quiesce-node init made --yes --mysql "$M" --port ` + freePort(t) + " --redis redis://"
	u.await(command+proxy, 1, "--redis"+advice)

	u.want(command+u.servers.RedisAddr, 0)
	u.Must(t, `umask 077; sed "s/$1/$2/" made/node.yaml >made/proxy.yaml`, u.servers.RedisAddr, proxy)
	u.want("quiesce-node check made/proxy.yaml", 1, "targets.cache"+advice)
}

func TestMistakes_CheckWarnsIfScriptsCannotMeasureAKey(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	renamed := services.OwnRedis(t, "--rename-command", "MEMORY", "HIDDEN", "--maxmemory", "12mb")
	u.want(`quiesce-node init made --yes --mysql "$M" --port `+freePort(t)+" --redis redis://"+renamed.Addr, 0)
	u.want("quiesce-node check made/node.yaml", 0, "refuses MEMORY USAGE in scripts")
}

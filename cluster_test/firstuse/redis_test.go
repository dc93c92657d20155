package firstuse

import (
	"fmt"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/harness"
	"github.com/quiescehq/quiesce/cluster_test/services"
)

func TestMistakes_AClusterBehindAPlainURLIsNamedByEveryCommand(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	cluster := services.OwnRedis(t, "--cluster-enabled", "yes", "--cluster-port", freePort(t))
	cluster.Do("CLUSTER", "ADDSLOTSRANGE", 0, services.ClusterSlots-1)
	services.Eventually(t, "the cluster serves", func() bool { return cluster.Client.Exists(t.Context(), "a").Err() == nil })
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
	u.awaitOutput(node, advice)
}

// twemproxy runs the program that is unpacked in $1 with its own libraries. $2 is the port of its statistics.
const twemproxy = `exec "$(find "$1" -name 'ld-linux*.so.*' -type f -print -quit)" --library-path "$(printf '%s:' "$1"/{,usr/}lib/*-linux-*)" \
	"$1/usr/sbin/nutcracker" --output proxy.log --conf-file proxy.yaml --stats-addr 127.0.0.1 --stats-port "$2"`

func TestMistakes_AProxyThatLacksCommandsIsNamed(t *testing.T) {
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

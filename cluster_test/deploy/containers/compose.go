package containers

import (
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/cluster_test/kit/checks"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// composed is a service as docker-compose has read it.
type composed struct {
	Command, Entrypoint []string
	Environment         map[string]string
	WorkingDir          string `json:"working_dir"`
	Volumes             []struct {
		Type, Source, Target string
		ReadOnly             bool `json:"read_only"`
	}
}

// project is deploy/compose with its servers.
type project struct {
	*engine
	Services map[string]composed
	local    *strings.Replacer // gives the servers' addresses
	volumes  string
	sql      string // command of MySQL's client
	cache    *redis.Client
}

func tryCompose(r *checks.Run, e *engine) {
	r.Check("compose: three nodes start, keep a row in Redis, and come back with their volumes", func(t harness.T) {
		p := newProject(t, e)
		p.Must(t, p.sql+` <"$1"`, filepath.Join(harness.Root(t), "deploy/compose/shop.sql"))
		p.Write(t, "compose-cli", p.script(t, p.container(t, "quiesce")))
		commands := regexp.MustCompile(`(?m)^ *docker compose run --rm quiesce (.*)$`).FindAllStringSubmatch(checks.Source(t, page), -1)
		for round, status := range []string{"paid", "sent"} {
			nodes := p.up(t)
			for _, command := range commands {
				p.Must(t, "sh compose-cli "+command[1])
			}
			p.Must(t, p.sql+` -e "UPDATE shop.orders SET status = '$1' WHERE id = 1"; sh compose-cli cache wait orders; sh compose-cli cache status --check`, status)
			if got := p.cache.Get(t.Context(), "orders:1").Val(); !strings.Contains(got, status) {
				t.Errorf("start %d: Redis has %q", round+1, got)
			}
			p.down(t, nodes)
		}
	})
}

func newProject(t harness.T, e *engine) *project {
	p := &project{engine: e, volumes: t.TempDir()}
	decode(t, e.Must(t, `docker-compose -f "$1" --profile cli config --format json`, filepath.Join(harness.Root(t), "deploy/compose/compose.yaml")), p)
	servers := services.Own(t)
	admin, err := mysql.ParseDSN(servers.MySQLAdminDSN)
	if err != nil {
		t.Fatal(err)
	}
	host, port, _ := net.SplitHostPort(admin.Addr) // ParseDSN adds a missing port
	p.sql = quoted(services.Client(t), "--no-defaults", "--host", host, "--port", port, "--user", admin.User, "--password="+admin.Passwd)
	root := "root:" + p.Services["mysql"].Environment["MYSQL_ROOT_PASSWORD"] + "@"
	p.local = strings.NewReplacer(root, admin.User+":"+admin.Passwd+"@", "mysql:3306", admin.Addr, "redis:6379", servers.RedisAddr)
	p.cache = redis.NewClient(&redis.Options{Addr: servers.RedisAddr})
	t.Cleanup(func() { _ = p.cache.Close() })
	return p
}

func (p *project) container(t harness.T, name string) container {
	s := p.Services[name]
	c := container{command: append(s.Entrypoint, s.Command...)}
	for key, value := range s.Environment {
		c.env = append(c.env, key+"="+p.local.Replace(value))
	}
	for _, v := range s.Volumes {
		from := filepath.Join(p.volumes, v.Source)
		if v.Type == "bind" {
			from = filepath.Join(p.volumes, name+".file")
			text := strings.ReplaceAll(p.local.Replace(p.Must(t, `cat "$1"`, v.Source)), "0.0.0.0", hosts[name])
			harness.Shell{Dir: p.volumes}.Write(t, name+".file", text)
		} else { // a new volume is a copy of the image's folder
			p.Must(t, `test -e "$1" || cp -a "root$2" "$1" || mkdir "$1"`, from, v.Target)
		}
		c.mounts = append(c.mounts, mount{from, v.Target, v.ReadOnly})
	}
	return c
}

// up makes the key with this machine's shell, and starts the nodes.
func (p *project) up(t harness.T) (nodes []*harness.Process) {
	key := p.container(t, "key")
	if key.mounts[0].to != p.Services["key"].WorkingDir {
		t.Fatal("the key is not made in its volume")
	}
	harness.Shell{Dir: key.mounts[0].from}.Must(t, strings.ReplaceAll(quoted(key.command...), "/src/bin", p.programs))
	for i := range 3 {
		nodes = append(nodes, p.Start(t, p.script(t, p.container(t, fmt.Sprint("quiesce-", i+1)))))
	}
	harness.Eventually(t, harness.ReadyWithin, "three nodes", func() error { return whole(p.Try(t, "sh compose-cli status -o json")) })
	return nodes
}

// whole returns an error unless the output of quiesce status says that a node may fail.
func whole(status string, code int) error {
	if code != 0 || !strings.Contains(status, `"failure_tolerance": 1`) {
		return fmt.Errorf("exit code %d: %s", code, status)
	}
	return nil
}

func (p *project) down(t harness.T, nodes []*harness.Process) {
	for _, n := range nodes {
		if err := n.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range nodes {
		if code := n.Wait(t, harness.ReadyWithin); code != 0 {
			t.Errorf("a node has stopped with exit code %d", code)
		}
	}
}

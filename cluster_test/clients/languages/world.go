package languages

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

const (
	patience = time.Minute
	ttl      = 4 * time.Second // of the agents; most faults wait for a lease to end
)

// world is three nodes with a cluster key, a MySQL, and a player for each language.
type world struct {
	harness.Shell
	run     harness.T // owns the processes
	cluster *harness.Cluster
	players []*player
}

// player is the agent and the competitor of one language.
type player struct {
	language
	socket     string
	stay       string // the file that makes the competitor keep the lock
	agent      *harness.Process
	competitor *harness.Process
}

func newWorld(t harness.T) *world {
	dir, root := t.TempDir(), harness.Root(t)
	w := &world{run: t, cluster: harness.Start(t, harness.Options{Prompt: true})}
	w.Shell = harness.Shell{Dir: dir, Env: []string{harness.Path(dir), "PYTHONDONTWRITEBYTECODE=1",
		"EXAMPLES=" + filepath.Join(root, "examples/socket"), "COMPETITORS=" + filepath.Join(root, "cluster_test/clients/languages/testdata")}}
	w.Must(t, `javac -d classes "$EXAMPLES"/java/*.java "$COMPETITORS/Compete.java"`)
	w.offerMySQL(t)
	for _, l := range languages {
		p := &player{language: l, socket: filepath.Join(dir, l.name+".sock"), stay: filepath.Join(dir, l.name+".stay")}
		w.startAgent(p)
		w.players = append(w.players, p)
	}
	return w
}

// offerMySQL starts a server, and writes a program mysql that knows no other.
func (w *world) offerMySQL(t harness.T) {
	admin, err := mysql.ParseDSN(services.Own(t).MySQLAdminDSN)
	if err != nil {
		t.Fatal(err)
	}
	host, port, err := net.SplitHostPort(admin.Addr)
	if err != nil {
		t.Fatal(err)
	}
	script := fmt.Sprintf("#!/bin/sh\nMYSQL_PWD=%q exec %q --no-defaults --protocol tcp --host %s --port %s --user %q \"$@\"\n",
		admin.Passwd, services.Client(t), host, port, admin.User)
	if err := os.WriteFile(filepath.Join(w.Dir, "mysql"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
}

func (w *world) startAgent(p *player) {
	program := harness.Build(w.run, "", "cmd/quiesce")
	p.agent = w.With(w.cluster.Env()...).Start(w.run, `exec "$@"`, program, "agent", "--socket", p.socket, "--ttl", ttl.String())
	harness.Eventually(w.run, patience, "the agent for "+p.name, func() error {
		if output := p.agent.Output(); !strings.Contains(output, "listening on") {
			return errors.New("it has printed: " + output)
		}
		return nil
	})
}

// startCompetitors gives them neither the addresses of the nodes nor a token.
func (w *world) startCompetitors() {
	for _, p := range w.players {
		p.competitor = w.With("QUIESCE_SOCKET="+p.socket).Start(w.run, "exec "+p.compete+` "$1"`, p.stay)
	}
}

func (w *world) highestToken() (token uint64) {
	for _, p := range w.players {
		token = max(token, p.lastGrant().token)
	}
	return token
}

func (p *player) grants() []grant { return grantsIn(p.name, p.competitor.Output()) }

func (p *player) lastGrant() grant {
	all := p.grants()
	if len(all) == 0 {
		return grant{}
	}
	return all[len(all)-1]
}

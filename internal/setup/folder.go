package setup

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/internal/address"
	"github.com/quiescehq/quiesce/internal/clusterkey"
	"github.com/quiescehq/quiesce/internal/replica/store"
	"github.com/quiescehq/quiesce/internal/text"
)

// Names of files in the folder.
const (
	KeyFile = "cluster.key"
	EnvFile = "env"

	singleConfig = "node.yaml"
)

// Node is one node of a new cluster. Its port for the other nodes follows that of its API.
type Node struct {
	ID   string
	Host string
	Port int
}

func (n Node) httpAddr() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Port)) }
func (n Node) peerAddr() string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Port+1)) }

// Folder has everything that the nodes of a cluster need. Its files refer to each other by relative paths, so it can be
// copied to any place before the first start.
type Folder struct {
	Dir      string
	Nodes    []Node
	MySQL    address.MySQL // with the nodes' account
	Redis    address.Redis
	Triggers bool
}

// Configs returns the paths of the configuration files that a folder has, or none if it is not set up.
func Configs(dir string) (paths []string) {
	names := []string{singleConfig}
	for i := range NodesMax {
		names = append(names, fmt.Sprintf("n%d.yaml", i+1))
	}
	for _, name := range names {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// Foreign returns a name in a folder that [Folder.Write] would take for its own although it is not, or "".
func Foreign(dir string) string {
	if _, err := os.Stat(filepath.Join(dir, KeyFile)); err == nil { // it is written first
		return ""
	}
	entries, _ := os.ReadDir(dir) // Write reports a folder that cannot be used
	for _, entry := range entries {
		if name, _, _ := strings.Cut(entry.Name(), "-n"); name == EnvFile || name == "data" || name == "backups" {
			return entry.Name()
		}
	}
	return ""
}

// NodesMax is the largest cluster that a folder describes.
const NodesMax = 7

// Write creates the folder. It keeps a key that is there.
func (f Folder) Write() error {
	if err := os.MkdirAll(f.Dir, 0o700); err != nil {
		return err
	}
	if err := f.create(KeyFile, clusterkey.New()+"\n"); err != nil {
		return err
	}
	ring, err := clusterkey.ReadRing(filepath.Join(f.Dir, KeyFile))
	if err != nil {
		return err
	}
	errs := []error{f.create(EnvFile, f.env(ring[0].Admin()))}
	for _, n := range f.Nodes {
		errs = append(errs, store.AllowFounding(filepath.Join(f.Dir, f.own("data", n))))
		errs = append(errs, os.MkdirAll(filepath.Join(f.Dir, f.own("backups", n)), 0o700))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	for _, n := range f.Nodes {
		name := n.ID + ".yaml"
		if len(f.Nodes) == 1 {
			name = singleConfig
		}
		errs = append(errs, f.create(name, f.config(n)))
	}
	return errors.Join(errs...)
}

// create writes a file whole or not at all, unless it exists.
func (f Folder) create(name, content string) error {
	draft, err := os.CreateTemp(f.Dir, "."+name)
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name())
	_, err = draft.WriteString(content)
	if err = errors.Join(err, draft.Sync(), draft.Close()); err != nil {
		return err
	}
	path := filepath.Join(f.Dir, name)
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Rename(draft.Name(), path)
}

// own returns the name of a folder that belongs to one node.
func (f Folder) own(name string, n Node) string {
	if len(f.Nodes) == 1 {
		return name
	}
	return name + "-" + n.ID
}

func (f Folder) env(admin token.Token) string {
	var addrs []string
	for _, n := range f.Nodes {
		addrs = append(addrs, n.httpAddr())
	}
	return "# This token may do everything. Make one for each application with: quiesce token new NAME\n" +
		"export QUIESCE_ADDRS=" + text.Shell(strings.Join(addrs, ",")) + "\nexport " + token.Env + "=" + admin.String() + "\n"
}

const configFormat = `# The configuration of a Quiesce node. It contains passwords.
node_id: %s
http_addr: %q
peer_addr: %q
expect:
%scluster_key: "${config:dir}/%s"
data_dir: "${config:dir}/%s"
existing: true # a missing data folder never begins a new cluster
backup:
  dir: "${config:dir}/%s"
sources:
  main:
    dsn: %q
    %s:
      dsn: %q
    watch:
      kill: never # the account may not end other accounts' transactions
targets:
  cache:
    addr: %q
`

func (f Folder) config(n Node) string {
	var expect string
	for _, peer := range f.Nodes {
		expect += fmt.Sprintf("  - {id: %s, peer_addr: %q}\n", peer.ID, peer.peerAddr())
	}
	way := "binlog"
	if f.Triggers {
		way = "outbox"
	}
	dsn := f.MySQL.URL()
	return fmt.Sprintf(configFormat, n.ID, n.httpAddr(), n.peerAddr(), expect, KeyFile, f.own("data", n), f.own("backups", n),
		dsn, way, dsn, f.Redis.URL())
}

package setup

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Names of files in the folder.
const (
	KeyFile = "cluster.key"
	EnvFile = "env"

	singleConfig = "node.yaml"

	// ServiceDir is where the systemd unit of the packages reads its files.
	ServiceDir  = "/etc/quiesce"
	serviceData = "/var/lib/quiesce"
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
// copied to any place.
type Folder struct {
	Dir     string
	Nodes   []Node
	MySQL   address.MySQL // with the nodes' account
	Redis   address.Redis
	Capture Capture
	Service bool // the files are for the systemd unit, and each of several nodes has a folder of its own
}

// Configs returns the paths of the configuration files that a folder has, or none if it is not set up.
func Configs(dir string) (paths []string) {
	if IsAsPackaged(dir) {
		return nil
	}

	names := []string{singleConfig}
	for i := range NodesMax {
		names = append(names, fmt.Sprintf("n%d.yaml", i+1), fmt.Sprintf("n%d/%s", i+1, singleConfig))
	}

	for _, name := range names {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			paths = append(paths, filepath.Join(dir, name))
		}
	}
	return paths
}

// IsAsPackaged reports whether a folder has a configuration and no key, as /etc/quiesce does after the package was installed.
// The unit cannot have started with it.
func IsAsPackaged(dir string) bool {
	_, noKey := os.Stat(filepath.Join(dir, KeyFile))
	text, _ := os.ReadFile(filepath.Join(dir, singleConfig)) // without the file, it lacks that line
	return errors.Is(noKey, fs.ErrNotExist) && strings.Contains(string(text), "\ndata_dir: "+serviceData+"\n")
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
	if sample := filepath.Join(f.Dir, singleConfig); IsAsPackaged(f.Dir) {
		if err := os.Rename(sample, sample+".orig"); err != nil {
			return err
		}
	}

	keyPath := filepath.Join(f.Dir, KeyFile)
	if err := create(keyPath, clusterkey.New()+"\n"); err != nil {
		return err
	}
	ring, err := clusterkey.ReadRing(keyPath)
	if err != nil {
		return err
	}

	errs := []error{create(filepath.Join(f.Dir, EnvFile), f.env(ring[0].Admin()))}
	servers := f.Servers()
	for _, n := range f.Nodes {
		errs = append(errs, f.prepare(n, keyPath, servers))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}

	// The configurations come last, because a folder that has one counts as set up.
	foundingID := strings.ToLower(rand.Text())
	for _, n := range f.Nodes {
		errs = append(errs, create(f.configPath(n), f.config(n, foundingID, servers)))
	}
	return errors.Join(errs...)
}

// Servers returns the source and the target of the folder's configurations.
func (f Folder) Servers() []Addition {
	return []Addition{SourceAddition(MainSource, f.MySQL, f.Capture), TargetAddition(MainTarget, f.Redis)}
}

func (f Folder) configPath(n Node) string {
	switch {
	case len(f.Nodes) == 1:
		return filepath.Join(f.Dir, singleConfig)
	case f.Service:
		return filepath.Join(f.Dir, n.ID, singleConfig)
	}
	return filepath.Join(f.Dir, n.ID+".yaml")
}

// prepare writes the files to which the configuration of a node refers.
func (f Folder) prepare(n Node, keyPath string, servers []Addition) error {
	dir := filepath.Dir(f.configPath(n))
	key, err := os.ReadFile(keyPath)
	errs := []error{err, os.MkdirAll(dir, 0o700)}
	if !f.Service {
		errs = append(errs, os.MkdirAll(filepath.Join(dir, f.own("backups", n)), 0o700))
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}

	for _, server := range servers {
		errs = append(errs, server.storeBeside(dir, f.Service))
	}
	return errors.Join(append(errs, create(filepath.Join(dir, KeyFile), string(key)))...)
}

// create writes a file whole or not at all, unless it exists.
func create(path, content string) error {
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return replace(path, content)
}

// replace writes a file whole or not at all. One that exists keeps its owner and its permissions.
func replace(path, content string) error {
	if target, err := filepath.EvalSymlinks(path); err == nil { // a link stays a link
		path = target
	}

	draft, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path))
	if err != nil {
		return err
	}
	defer os.Remove(draft.Name())

	_, err = draft.WriteString(content)
	if former, absent := os.Stat(path); absent == nil {
		owner := former.Sys().(*syscall.Stat_t)
		err = errors.Join(err, draft.Chown(int(owner.Uid), int(owner.Gid)), draft.Chmod(former.Mode().Perm()))
	}

	if err = errors.Join(err, draft.Sync(), draft.Close()); err != nil {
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

const configFormat = `# The configuration of a Quiesce node. Its passwords are in the file passwords.
node_id: %s
http_addr: %q
peer_addr: %q
expect:
%scluster_key: "${config:dir}/%s"
data_dir: %q
existing: true # a missing data folder never begins a new cluster, except at the first start, which MySQL remembers
founding: {source: %s, id: %q}
backup:
  dir: %q
`

func (f Folder) config(n Node, foundingID string, servers []Addition) string {
	var expect string
	for _, peer := range f.Nodes {
		expect += fmt.Sprintf("  - {id: %s, peer_addr: %q}\n", peer.ID, peer.peerAddr())
	}

	data := "${config:dir}/" + f.own("data", n)
	backups := "${config:dir}/" + f.own("backups", n)
	if f.Service {
		data = serviceData
		backups = serviceData + "/backups"
	}

	text := fmt.Sprintf(configFormat, n.ID, n.httpAddr(), n.peerAddr(), expect, KeyFile, data, MainSource, foundingID, backups)
	for _, server := range servers {
		text += server.section + ":\n" + server.indented("  ")
	}
	return text
}

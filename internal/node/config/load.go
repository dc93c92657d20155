package config

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/util/textfile"
	"github.com/quiescehq/quiesce/internal/util/yamlfile"
)

// setting is a setting that a flag or a variable can have, too.
type setting struct {
	key, help string
	field     any // points into a Config
}

func (s setting) flag() string { return strings.NewReplacer("_", "-", ".", "-").Replace(s.key) }

func (s setting) variable() string {
	return "QUIESCE_" + strings.ToUpper(strings.ReplaceAll(s.key, ".", "_"))
}

func (c *Config) settings() []setting {
	return []setting{
		{"node_id", "this node's `name` in the cluster", &c.NodeID},
		{"cluster", "`name` of the cluster: nodes with another name do not join each other", &c.Cluster},
		{"existing", "the cluster exists, so an empty data folder never founds a new one", &c.Existing},
		{"data_dir", "data `directory`", &c.DataDir},
		{"http_addr", "address of the HTTP API, `host:port`", &c.HTTPAddr},
		{"peer_addr", "address for the other nodes, `host:port`", &c.PeerAddr},
		{"http_listen", "`address` at which to listen for the HTTP API, when that is not http_addr (address translation, containers)", &c.HTTPListen},
		{"peer_listen", "`address` at which to listen for the other nodes, when that is not peer_addr", &c.PeerListen},
		{"cluster_key", "`file` with the cluster key, the same on every node: quiesce-node key new makes one", &c.ClusterKey},
		{"insecure", "accept connections without the cluster key, and requests without a token", &c.Insecure},
		{"http_hosts", "further `names` by which clients reach the HTTP API, separated by commas", &c.HTTPHosts},
		{"log_store", "where the log lives: wal or boltdb", &c.LogStore},
		{"wal_segment_mib", "size of each file of the log store wal, in `MiB`; the space is reserved when the file is created", &c.WALSegmentMiB},
		{"expect", "the founding `nodes`, this one included: n1=host:port,n2=host:port,...", &c.Expect},
		{"election_timeout", "`time` without a leader before an election", &c.ElectionTimeout},
		{"disk_timeout", "the node exits if a write to its disk takes longer than this `time`", &c.DiskTimeout},
		{"on_sigterm", "leave (if that is safe) or stop (keep the membership)", &c.OnSIGTERM},
		{"min_voters", "minimum `number` of voters that must remain when a node leaves", &c.MinVoters},
		{"drain_delay", "`time` between turning readiness off and leaving", &c.DrainDelay},
		{"quorum_wait", "`time` to wait for a peer when stopping would cost the quorum", &c.QuorumWait},
		{"shutdown_timeout", "longest `time` for the whole shutdown", &c.ShutdownTimeout},
		{"outage_max", "longest `time` without a leader to allow for", &c.OutageMax},
		{"log_format", "text or json", &c.LogFormat},
		{"log_level", "debug, info, warn or error", &c.LogLevel},
		{"audit_file", "`file` to which the audit log is appended, as lines of JSON", &c.AuditFile},
		{"backup.dir", "`directory` for this node's automatic backups", &c.Backup.Dir},
		{"backup.every", "`time` between two backups", &c.Backup.Every},
		{"backup.keep", "`number` of backups that are kept", &c.Backup.Keep},
	}
}

// set reads the value of a flag or a variable. Its error says what is expected.
func (s setting) set(text string) (err error) {
	var form string
	switch field := s.field.(type) {
	case *string:
		*field = text
	case *[]string:
		*field = splitList(text)
	case *[]Peer:
		*field, err = parsePeers(text)
		return err
	case *bool:
		*field, err = yamlfile.ParseBool(text)
		form = yamlfile.FormBool
	case *int:
		*field, err = strconv.Atoi(strings.TrimSpace(text))
		form = yamlfile.FormNumber
	case *time.Duration:
		*field, err = yamlfile.ParseDuration(text)
		form = yamlfile.FormDuration
	}

	if err != nil {
		return fmt.Errorf("%q is not %s", text, form)
	}
	return nil
}

// shown returns the value for the help.
func (s setting) shown() string {
	switch field := s.field.(type) {
	case *string:
		return *field
	case *int:
		return strconv.Itoa(*field)
	case *time.Duration:
		return field.String()
	}
	return ""
}

var aroundEquals = regexp.MustCompile(`\s*=\s*`)

func parsePeers(text string) (peers []Peer, err error) {
	for _, part := range splitList(aroundEquals.ReplaceAllString(text, "=")) {
		id, addr, ok := strings.Cut(part, "=")
		if !ok {
			return nil, fmt.Errorf("%q is not id=host:port", part)
		}
		peers = append(peers, Peer{ID: id, PeerAddr: addr})
	}
	return peers, nil
}

// ErrVersion means that the command line asks for the version.
var ErrVersion = errors.New("version asked")

const usageText = `usage: quiesce-node FLAGS            run a node; SIGHUP makes it read its configuration again
       quiesce-node init FLAGS       set up a node, or three, from the URLs of your MySQL and Redis
       quiesce-node add FLAGS        add another MySQL or Redis to the folder of init
       quiesce-node dev              three nodes in this process, to try things out
       quiesce-node check FLAGS      try the configuration, its folders, peers and accounts
       quiesce-node recover FLAGS    bring a cluster back after most of its nodes are lost
       quiesce-node key              make a cluster key, or print its pin or authority

A flag wins over a variable (-log-level over QUIESCE_LOG_LEVEL), and that over the file (log_level).

`

// Load reads flags, environment and file. It reports all mistakes at once.
func Load(args []string, getenv func(string) string, out io.Writer) (Config, error) {
	flags := flag.NewFlagSet("quiesce-node", flag.ContinueOnError)
	flags.SetOutput(io.Discard) // this program reports mistakes itself, in one sentence
	file := flags.String("config", getenv("QUIESCE_CONFIG"), "configuration `file` (YAML or JSON)")
	dev := flags.Bool("dev", false, "one node in memory on loopback, without security: for a first look")
	version := flags.Bool("version", false, "print the version and exit")

	// The flags of settings are only collected here. They are applied after the file, so that they override it.
	c, given := defaults(), map[string]string{}
	for _, s := range c.settings() {
		keep := func(text string) error { given[s.key] = text; return nil }
		if _, isBool := s.field.(*bool); isBool {
			flags.BoolFunc(s.flag(), s.help, keep)
		} else {
			flags.Func(s.flag(), s.help, keep)
		}
		flags.Lookup(s.flag()).DefValue = s.shown()
	}

	switch err := parseFlags(flags, args); {
	case errors.Is(err, flag.ErrHelp):
		fmt.Fprint(out, usageText)
		flags.SetOutput(out)
		flags.PrintDefaults()
		return Config{}, err
	case err != nil:
		return Config{}, UsageError{Err: fmt.Errorf("%w (-h lists the flags)", err)}
	case *version:
		return Config{}, ErrVersion
	case flags.NArg() > 0:
		return Config{}, UsageError{Err: fmt.Errorf("unexpected argument %q (-h lists the commands and flags)", flags.Arg(0))}
	}

	if *dev {
		c = DevDefaults()
	}

	var lines map[string]int
	if *file != "" {
		var err error
		if lines, err = c.readFile(*file, getenv); err != nil {
			return Config{}, UsageError{Err: err}
		}
		c.File, _ = filepath.Abs(*file) // it is only shown
	}

	// A flag wins over a variable, and a variable over the file. An error in an overridden setting names no line of the file.
	var overridden []string
	for _, s := range c.settings() {
		value, from := getenv(s.variable()), s.variable()
		if text, ok := given[s.key]; ok {
			value, from = text, "-"+s.flag()
		} else if value == "" {
			continue
		}
		if err := s.set(value); err != nil {
			return Config{}, UsageError{Err: fmt.Errorf("%s: %w", from, err)}
		}
		delete(lines, s.key)
		overridden = append(overridden, s.key)
	}

	c.certificates = c.digestCertificates()
	if err := c.Validate(); err != nil {
		return c, withLines(err, *file, lines)
	}
	return c, withLines(c.refuseIdleBlocks(lines, overridden), *file, lines)
}

// LoadFile reads a file without the flags and the variables of settings, which belong to a node that starts elsewhere. getenv serves only
// the references in the file. keyFile stands in for a missing cluster_key, which the systemd unit passes as a flag.
func LoadFile(path, keyFile string, getenv func(string) string) (Config, error) {
	c := defaults()
	lines, err := c.readFile(path, getenv)
	if err != nil {
		return Config{}, UsageError{Err: err}
	}

	c.File, _ = filepath.Abs(path) // it is only shown
	if _, err := os.Stat(keyFile); err == nil && c.ClusterKey == "" {
		c.ClusterKey = keyFile
	}
	return c, withLines(c.Validate(), path, lines)
}

// parseFlags parses the flags. One that is true or false may have its value as the next argument.
func parseFlags(flags *flag.FlagSet, args []string) error {
	for {
		if err := flags.Parse(args); err != nil || flags.NArg() == 0 || flags.NArg() == len(args) {
			return err
		}

		last := args[len(args)-flags.NArg()-1]
		f := flags.Lookup(strings.TrimLeft(last, "-"))
		on, err := yamlfile.ParseBool(flags.Arg(0))
		if f == nil || err != nil || !strings.HasPrefix(last, "-") {
			return nil
		}
		if _, isBool := f.Value.(interface{ IsBoolFlag() bool }); !isBool {
			return nil
		}

		if err := flags.Set(f.Name, strconv.FormatBool(on)); err != nil {
			return err
		}
		args = flags.Args()[1:]
	}
}

const configBytesMax = 1 << 20

// readFile reads the file, and returns the lines of its settings.
func (c *Config) readFile(path string, getenv func(string) string) (map[string]int, error) {
	b, err := textfile.Read(path, configBytesMax)
	if err != nil {
		return nil, fmt.Errorf("cannot read the configuration: %w", err)
	}
	dir, err := filepath.Abs(filepath.Dir(path))
	if err != nil {
		return nil, err
	}

	parsed, err := c.parse(b, dir, getenv)
	if err != nil {
		return nil, fmt.Errorf("configuration file %s: %w", path, err)
	}

	if reference.Match(b) {
		c.follow(b, dir, getenv)
	}
	c.Referred = parsed.files
	if info, err := os.Stat(path); err == nil && info.Mode().Perm()&0o004 != 0 && parsed.passwords {
		c.Exposed = path
	}
	return parsed.lines, nil
}

// subject matches the setting with which each fault of Validate begins.
var subject = regexp.MustCompile(`^(?:(source|target) "([^"]*)"(?:: (\w+):)?|([a-z_.]+))`)

// withLines adds the file and the line to each fault of Validate whose setting comes from the file.
func withLines(err error, file string, lines map[string]int) error {
	var joined interface{ Unwrap() []error }
	if !errors.As(err, &joined) {
		return err
	}

	var faults []error
	if file != "" && len(lines) == 0 {
		faults = append(faults, fmt.Errorf("configuration file %s sets nothing; quiesce-node init writes a complete one", file))
	}
	for _, fault := range joined.Unwrap() {
		if m := subject.FindStringSubmatch(fault.Error()); m != nil {
			server := m[1] + "s." + m[2]
			if line := max(lines[m[4]], lines[server], lines[server+"."+m[3]]); line > 0 {
				fault = fmt.Errorf("configuration file %s: line %d: %w", file, line, fault)
			}
		}
		faults = append(faults, fault)
	}
	return UsageError{Err: errors.Join(faults...)}
}

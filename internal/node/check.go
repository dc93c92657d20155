package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/binlog"
	"github.com/quiescehq/quiesce/internal/backend/incident"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/replica/store"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/reaper"
)

// checkMax limits each trial of a peer or an account.
const checkMax = 10 * time.Second

// Verdict is the outcome of one trial.
type Verdict string

// The verdicts. After Warned the node works, but perhaps not as intended.
const (
	Passed Verdict = "ok"
	Warned Verdict = "warning"
	Failed Verdict = "FAILED"
)

// Finding is what a trial has found out about a setting.
type Finding struct {
	Verdict Verdict
	Setting string
	Detail  string
}

// doubt is an error that only deserves a warning.
type doubt struct{ error }

type trial struct {
	setting string
	run     func(context.Context) (found string, err error)
}

// Check tries a valid configuration against this machine, the peers, the sources and the targets, all at once. It calls
// no webhook, and writes only what [binlog.Server.Check] does. The node may be running meanwhile.
func Check(ctx context.Context, cfg config.Config) []Finding {
	var findings []Finding
	for _, warning := range cfg.Warnings {
		findings = append(findings, Finding{Warned, "configuration", warning})
	}
	if cfg.Exposed != "" {
		findings = append(findings, Finding{Warned, "configuration", exposed})
	}

	findings = append(findings, secretsOfRoot(cfg)...)
	findings = append(findings, try(ctx, slices.Concat(folderTrials(cfg), networkTrials(cfg), serverTrials(cfg)))...)
	return append(findings, incidentFindings(ctx, cfg)...)
}

// CheckServers is the part of [Check] that tries the sources and the targets, which any machine can do.
func CheckServers(ctx context.Context, cfg config.Config) []Finding {
	return try(ctx, serverTrials(cfg))
}

// secretsOfRoot warns of files that this check can read only because it runs as root.
func secretsOfRoot(cfg config.Config) (findings []Finding) {
	for _, path := range slices.Compact(slices.Sorted(slices.Values(cfg.Referred))) {
		var file unix.Stat_t
		if os.Getuid() == 0 && unix.Stat(path, &file) == nil && file.Uid == 0 && file.Mode&0o044 == 0 {
			findings = append(findings, Finding{Warned, "configuration", "only root can read " + path + ". A node of another user, as under " +
				"the shipped systemd unit, cannot: write the secret into the configuration, or hand the file over with LoadCredential"})
		}
	}
	return findings
}

func try(ctx context.Context, trials []trial) []Finding {
	tried := make([]Finding, len(trials))
	var running sync.WaitGroup
	for i, t := range trials {
		running.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, checkMax)
			defer cancel()
			found, err := t.run(ctx)
			tried[i] = Finding{Passed, t.setting, found}
			if failure := address.FailureOf(err); failure != nil {
				err = failure // the setting stands beside it
			}
			if _, doubtful := errors.AsType[doubt](err); doubtful {
				tried[i] = Finding{Warned, t.setting, err.Error()}
			} else if err != nil {
				tried[i] = Finding{Failed, t.setting, err.Error()}
			}
		})
	}

	running.Wait()
	return tried
}

func folderTrials(cfg config.Config) (trials []trial) {
	if cfg.DataDir != "" {
		trials = append(trials, trial{"data_dir", func(ctx context.Context) (string, error) { return checkDataDir(ctx, cfg) }})
	}
	if dir := cfg.Backup.Dir; dir != "" {
		trials = append(trials, trial{"backup.dir", func(context.Context) (string, error) { return dir + " can be written", mayWriteFolder(dir) }})
	}
	if path := cfg.AuditFile; path != "" {
		trials = append(trials, trial{"audit_file", func(context.Context) (string, error) { return path + " can be written", checkAuditFile(path) }})
	}
	return trials
}

func checkDataDir(ctx context.Context, cfg config.Config) (string, error) {
	if err := mayWriteFolder(cfg.DataDir); err != nil {
		return "", err
	}

	id, used, err := store.Inspect(cfg.DataDir, cfg.NodeID, store.Kind(cfg.LogStore))
	switch {
	case err != nil:
		return "", err
	case id.ClusterID == "" && cfg.Existing && !store.MayFound(cfg.DataDir):
		return checkEmptyFolder(ctx, cfg)
	case !used:
		return cfg.DataDir + " has no data yet: the node will found a cluster or join one", nil
	}
	return fmt.Sprintf("%s is the folder of node %s in cluster %s", cfg.DataDir, id.NodeID, cmp.Or(id.ClusterID, "(none yet)")), nil
}

// mayWriteFolder returns an error unless this user can write into a folder, or create it.
func mayWriteFolder(dir string) error {
	info, err := os.Stat(dir)
	switch {
	case errors.Is(err, fs.ErrNotExist) && dir != filepath.Dir(dir):
		return mayWriteFolder(filepath.Dir(dir))
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is no folder", dir)
	}
	return mayWrite(dir)
}

func mayWrite(path string) error {
	if err := unix.Access(path, unix.W_OK); err != nil {
		return fmt.Errorf("user %d cannot write %s: %w", os.Getuid(), path, err)
	}
	return nil
}

func checkAuditFile(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return mayWrite(filepath.Dir(path))
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}

	file, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if info.Size() > 0 && !beginsWithAudit(file) {
		return fmt.Errorf("%s: %w", path, errNoAudit)
	}
	return nil
}

func networkTrials(cfg config.Config) []trial {
	trials := []trial{
		{"http_addr", func(context.Context) (string, error) { return checkListen(cmp.Or(cfg.HTTPListen, cfg.HTTPAddr)) }},
		{"peer_addr", func(context.Context) (string, error) { return checkListen(cmp.Or(cfg.PeerListen, cfg.PeerAddr)) }},
	}

	s, err := openSecurity(cfg, slog.New(slog.DiscardHandler))
	if cfg.ClusterKey != "" {
		trials = append(trials, trial{"cluster_key", func(context.Context) (string, error) {
			if err != nil {
				return "", err
			}
			return fmt.Sprintf("%s has the keys %v", cfg.ClusterKey, s.file.Ring().Short()), nil
		}})
	}
	if err == nil && s.own != nil {
		trials = append(trials, trial{"http_tls", func(context.Context) (string, error) { return s.own.check(cfg.HTTPAddr) }})
	}

	for _, p := range cfg.Expect {
		if p.ID != cfg.NodeID && err == nil {
			trials = append(trials, trial{"expect " + p.ID, func(ctx context.Context) (string, error) { return s.checkPeer(ctx, p.PeerAddr) }})
		}
	}
	return trials
}

func checkListen(addr string) (string, error) {
	l, err := net.Listen("tcp", addr)
	switch {
	case errors.Is(err, syscall.EADDRINUSE):
		return addr + " is this machine's, and in use, as it is while the node runs", nil
	case err != nil:
		return "", err
	}
	return addr + " is free", l.Close()
}

// checkPeer only warns of a peer that is down, as all are before the first start.
func (s *security) checkPeer(ctx context.Context, addr string) (string, error) {
	conn, err := s.dialer(false)(ctx, addr)
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return "", doubt{fmt.Errorf("%w; do not stop this node if the cluster then lacks a majority", err)}
	}
	if err != nil {
		return "", fmt.Errorf("%s does not prove a key of %s: compare the files, and that this is its peer_addr: %w", addr, s.path, err)
	}

	_ = conn.Close()
	if s.open() {
		return addr + " accepts connections", nil
	}
	return addr + " has the cluster key", nil
}

func serverTrials(cfg config.Config) (trials []trial) {
	for _, name := range slices.Sorted(maps.Keys(cfg.Sources)) {
		c, setting := cfg.Sources[name], "sources."+name
		trials = append(trials,
			trial{setting, func(ctx context.Context) (string, error) { return checkSource(ctx, name, c) }},
			trial{setting + ".watch", func(ctx context.Context) (string, error) { return checkWatch(ctx, name, c) }})
		for _, host := range c.Replicas {
			check := func(ctx context.Context) (string, error) { return checkReplica(ctx, name, c, host) }
			trials = append(trials, trial{setting + ".replicas " + host, check})
		}
		if c.Outbox.DSN != "" {
			trials = append(trials, trial{setting + ".outbox", func(ctx context.Context) (string, error) { return checkOutbox(ctx, name, c) }})
		}
		if c.Binlog.DSN != "" {
			trials = append(trials, trial{setting + ".binlog", func(ctx context.Context) (string, error) { return checkBinlog(ctx, name, c) }})
		}
	}

	for _, name := range slices.Sorted(maps.Keys(cfg.Targets)) {
		trials = append(trials, trial{"targets." + name, func(ctx context.Context) (string, error) { return checkTarget(ctx, name, cfg.Targets[name]) }})
	}
	return trials
}

func checkSource(ctx context.Context, name string, c config.SourceConfig) (string, error) {
	source, err := openSource(name, c)
	if err != nil {
		return "", err
	}
	defer source.Close()

	id, err := source.Identity(ctx)
	if err == nil && id.ReadOnly {
		err = fmt.Errorf("%s is read-only: name the primary", source.Where())
	}
	if err == nil {
		if grant := source.MissingSelect(ctx); grant != "" {
			err = doubt{fmt.Errorf("the account may read no table of %s; as an administrator of MySQL, run: %s", source.Where(), grant)}
		}
	}
	return fmt.Sprintf("logged in to %s %s at %s", id.Flavour, id.Version, source.Where()), err
}

func checkBinlog(ctx context.Context, name string, c config.SourceConfig) (string, error) {
	source, err := openSource(name, c)
	if err != nil {
		return "", err
	}
	defer source.Close()

	account, err := c.MySQL(name, func(c config.SourceConfig) string { return c.Binlog.DSN })
	if err != nil {
		return "", err
	}
	server, err := binlog.Open(account, source)
	if err != nil {
		return "", err
	}
	defer server.Close()

	if err := server.TryLogin(ctx); err != nil {
		return "", err
	}

	reasons := map[mysql.Level]error{}
	for _, f := range server.Check(ctx, mapping.Spec{}) {
		reasons[f.Level] = errors.Join(reasons[f.Level], errors.New(f.Reason))
	}
	if err = reasons[mysql.LevelError]; err == nil && reasons[mysql.LevelWarning] != nil {
		err = doubt{reasons[mysql.LevelWarning]}
	}
	return "reads the binary log", err
}

// checkWatch only warns of missing privileges, because caches and locks work without the watch.
func checkWatch(ctx context.Context, name string, c config.SourceConfig) (string, error) {
	reader, err := openReader(name, c)
	if err != nil {
		return "", err
	}
	defer reader.Close()

	if _, err := reader.Read(ctx, time.Hour); errors.Is(err, mysql.ErrLacksProcess) {
		return "", doubt{fmt.Errorf("long transactions are not seen: %w; %s", mysql.ErrLacksProcess, reader.HowToGrant(mysql.PrivilegeProcess))}
	} else if err != nil {
		return "", err
	}

	may, known, err := reader.MayKill(ctx)
	if err == nil && known && !may && c.Watch.Reaper().Kill != reaper.KillNever {
		err = doubt{errors.New("transactions of other accounts cannot be killed: set kill: never, which is all that Amazon RDS allows, or " +
			reader.HowToGrant(mysql.PrivilegeKill))}
	}
	return "sees transactions", err
}

func checkOutbox(ctx context.Context, name string, c config.SourceConfig) (string, error) {
	source, err := openOutbox(name, c)
	if err != nil {
		return "", err
	}
	defer source.Close()

	_, err = source.Read(ctx, 1)
	if errors.Is(err, mysql.ErrNoTables) { // the first cache creates them
		return "", doubt{err}
	}
	if err != nil {
		return "", withAdvice(err)
	}

	relayErr, otherErr := source.TryWrites(ctx)
	if relayErr == nil && otherErr != nil {
		return "", doubt{withAdvice(otherErr)}
	}
	return "reads the outbox table", withAdvice(relayErr)
}

// withAdvice puts the fix into the error of an unusable outbox table.
func withAdvice(err error) error {
	if unusable, ok := errors.AsType[*mysql.TableError](err); ok {
		return errors.New(unusable.Advice())
	}
	return err
}

// hasSingleSeed reports whether a Redis Cluster is known only by the address of one of its primaries. Any other address may lead to all
// of them, as that of a managed service does.
func hasSingleSeed(ctx context.Context, c rediscache.Config, id rediscache.Identity) bool {
	if c.Kind != rediscache.Cluster || len(c.Addrs) != 1 || len(id.Servers) == 1 {
		return false
	}

	host, port, _ := net.SplitHostPort(c.Addrs[0]) // the node has connected to it
	resolved, _ := net.DefaultResolver.LookupHost(ctx, host)
	if len(resolved) != 1 {
		return false
	}
	_, isNamedSo := id.At(c.Addrs[0])
	_, hasAddress := id.At(net.JoinHostPort(resolved[0], port))
	return isNamedSo || hasAddress
}

func checkTarget(ctx context.Context, name string, c config.TargetConfig) (string, error) {
	redis, err := c.Redis(name)
	if err != nil {
		return "", err
	}
	target, err := rediscache.Open(redis)
	if err != nil {
		return "", err
	}
	defer target.Close()

	id, err := target.Identity(ctx)
	if err == nil {
		err = target.Check(ctx)
	}
	err = target.WithScriptsChecked(ctx, err)
	if err != nil {
		return "", err
	}

	if err := target.CheckWrites(ctx); err != nil {
		return "", fmt.Errorf("%s (%s: %s)", incident.Cause(fsm.ServerTarget, err), c.Where(), incident.Quote(err))
	}

	warnings, err := target.CheckRoom(ctx, id)
	if isFull(target, id) {
		warnings = append(warnings, redisFull)
	}
	if hasSingleSeed(ctx, redis, id) {
		warnings = append(warnings, "only one server of the Redis Cluster is configured, so a node that starts while it is down "+
			"cannot reach the others; add another one to addrs")
	}
	if len(warnings) > 0 {
		return "", doubt{errors.New(strings.Join(warnings, "; "))}
	}
	return fmt.Sprintf("logged in to Redis %s at %s", id.Version, c.Where()), err
}

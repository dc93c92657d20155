package config

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/alert"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	"github.com/quiescehq/quiesce/internal/cluster/replica"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/reaper"
	"github.com/quiescehq/quiesce/reconcile"
)

// Config has all settings of a node. A flag takes precedence over an environment variable, a variable over the file,
// and the file over the default.
type Config struct {
	NodeID   string `yaml:"node_id"`
	Cluster  string `yaml:"cluster"`
	Existing bool   `yaml:"existing"`
	DataDir  string `yaml:"data_dir"`
	HTTPAddr string `yaml:"http_addr"`
	PeerAddr string `yaml:"peer_addr"`
	LogStore string `yaml:"log_store"`

	HTTPListen string `yaml:"http_listen"`
	PeerListen string `yaml:"peer_listen"`

	Expect   []Peer         `yaml:"expect"`
	Founding FoundingConfig `yaml:"founding"`

	ElectionTimeout time.Duration `yaml:"election_timeout"`
	DiskTimeout     time.Duration `yaml:"disk_timeout"`
	WALSegmentMiB   int           `yaml:"wal_segment_mib"`
	OnSIGTERM       string        `yaml:"on_sigterm"`
	MinVoters       int           `yaml:"min_voters"`
	DrainDelay      time.Duration `yaml:"drain_delay"`
	QuorumWait      time.Duration `yaml:"quorum_wait"`
	ShutdownTimeout time.Duration `yaml:"shutdown_timeout"`
	OutageMax       time.Duration `yaml:"outage_max"`

	LogFormat string `yaml:"log_format"`
	LogLevel  string `yaml:"log_level"`
	AuditFile string `yaml:"audit_file"`

	Sources map[string]SourceConfig `yaml:"sources"`
	Targets map[string]TargetConfig `yaml:"targets"`

	Webhooks []WebhookConfig `yaml:"webhooks"`

	Reconcile ReconcileConfig `yaml:"reconcile"`

	Backup BackupConfig `yaml:"backup"`

	ClusterKey string             `yaml:"cluster_key"`
	Insecure   bool               `yaml:"insecure"`
	HTTPTLS    *CertificateConfig `yaml:"http_tls"`
	HTTPHosts  []string           `yaml:"http_hosts"`

	Dev     bool   `yaml:"-"`
	Exposed string `yaml:"-"` // the path of the file, if it has passwords and everyone on the machine can read it

	Warnings []string `yaml:"-"` // about the options of addresses that only concern an application

	Referred []string `yaml:"-"` // the files with secrets to which it refers

	File string `yaml:"-"` // the absolute path from which it was loaded; empty if there is none

	certificates string // digest of the files that tls of sources and targets names, when they were loaded
}

// FoundingConfig lets nodes with empty data folders found their cluster once, although existing is set. A table in MySQL remembers
// that they have, because a copy of their files cannot.
type FoundingConfig struct {
	Source string `yaml:"source"`
	ID     string `yaml:"id"`
}

// Peer is one of the nodes that form the cluster together.
type Peer struct {
	ID       string `yaml:"id"`
	PeerAddr string `yaml:"peer_addr"`
}

// SourceConfig is a MySQL primary. Each DSN is a URL, or has the form of the Go driver: see [mysql.ParseAddress].
type SourceConfig struct {
	DSN    string       `yaml:"dsn"`
	TLS    *TLSConfig   `yaml:"tls" form:"switch"` // for all accounts
	Watch  WatchConfig  `yaml:"watch"`
	Outbox OutboxConfig `yaml:"outbox"`
	Binlog BinlogConfig `yaml:"binlog"`

	Replicas []string `yaml:"replicas"` // host:port of each one from which applications fill their caches
	Primary  bool     `yaml:"primary"`  // the application writes to this server, even if it replicates from another one

	now func() SourceConfig // returns the present configuration; nil if it never changes

	sharing *mysql.Sharing // see Joined
	pooled  bool
}

// Joined returns the sources so that the accounts of all those on one server know of each other, and use the same
// connections where they can.
func Joined(sources map[string]SourceConfig) map[string]SourceConfig {
	server := func(c SourceConfig) string {
		parsed, _ := mysql.ParseAddress(c.DSN) // opening the source reports an error
		return parsed.Addr + parsed.Socket
	}
	sourcesOf := map[string]int{}
	for _, c := range sources {
		sourcesOf[server(c)]++
	}
	sharing := &mysql.Sharing{}
	joined := map[string]SourceConfig{}
	for name, c := range sources {
		c.sharing = sharing
		c.pooled = sourcesOf[server(c)] > 1
		joined[name] = c
	}
	return joined
}

// MySQL returns the configuration of an account at the source, with the given DSN.
func (c SourceConfig) MySQL(name string, dsn func(SourceConfig) string) (mysql.Config, error) {
	encrypted, err := c.TLS.client()
	if err != nil {
		return mysql.Config{}, fmt.Errorf("source %q: %w", name, err)
	}
	out := mysql.Config{Name: name, DSN: dsn(c), Setting: "sources." + name + "." + c.settingOf(dsn), TLS: encrypted, Sharing: c.sharing}
	out.Primary = c.Primary
	if c.pooled {
		out.Pool = fmt.Sprintf("%+v", c.TLS)
	}
	if c.now != nil {
		out.DSNNow = func() string { return dsn(c.now()) }
	}
	return out, nil
}

// TargetConfig describes a Redis: one server, a primary with sentinels, or a cluster.
type TargetConfig struct {
	Kind             string        `yaml:"kind"`
	Addr             string        `yaml:"addr"`
	Addrs            []string      `yaml:"addrs"`
	Username         string        `yaml:"username"`
	Password         string        `yaml:"password"`
	TLS              *TLSConfig    `yaml:"tls" form:"switch"`
	DB               int           `yaml:"db"`
	MasterName       string        `yaml:"master_name"`
	SentinelUsername string        `yaml:"sentinel_username"`
	SentinelPassword string        `yaml:"sentinel_password"`
	Confirm          ConfirmConfig `yaml:"confirm"`
	WhenFull         string        `yaml:"when_full"`

	now func() TargetConfig // returns the present configuration; nil if it never changes
}

// ConfirmConfig determines what must have a write before it counts as done.
type ConfirmConfig struct {
	Replicas int           `yaml:"replicas"`
	AOF      bool          `yaml:"aof"`
	Timeout  time.Duration `yaml:"timeout"`
}

func (t TargetConfig) Redis(name string) (rediscache.Config, error) {
	encrypted, err := t.TLS.client()
	if err != nil {
		return rediscache.Config{}, fmt.Errorf("target %q: %w", name, err)
	}
	out := t.accounts()
	out.TLS, out.Name, out.Kind, out.Addr, out.Addrs, out.DB, out.MasterName = encrypted, name, rediscache.Kind(t.Kind), t.Addr, t.Addrs, t.DB, t.MasterName
	out.Confirm = rediscache.Confirm{Replicas: t.Confirm.Replicas, AOF: t.Confirm.AOF, Timeout: t.Confirm.Timeout}
	out.WhenFull = t.WhenFull
	if t.now != nil {
		out.AccountsNow = func() rediscache.Config { return t.now().accounts() }
	}
	return out, nil
}

func (t TargetConfig) accounts() rediscache.Config {
	return rediscache.Config{Username: t.Username, Password: t.Password, SentinelUsername: t.SentinelUsername, SentinelPassword: t.SentinelPassword}
}

// Where describes the address of the target, without accounts. It must be the same for all nodes.
func (t TargetConfig) Where() string {
	if t.Kind == "" || t.Kind == string(rediscache.Standalone) {
		return fmt.Sprintf("%s/%d", t.Addr, t.DB)
	}
	addrs := slices.Sorted(slices.Values(t.Addrs))
	return fmt.Sprintf("%s://%s/%s/%d", t.Kind, strings.Join(addrs, ","), t.MasterName, t.DB)
}

// WebhookConfig describes a receiver of webhooks, see package alert.
type WebhookConfig struct {
	URL    string        `yaml:"url"`
	Kinds  []alert.Kind  `yaml:"kinds"`
	Lag    time.Duration `yaml:"lag"`
	Secret string        `yaml:"secret"`
	Format alert.Format  `yaml:"format"`
}

// ReconcileConfig limits the load of reconciliations. The defaults are those of [reconcile.Default].
type ReconcileConfig struct {
	ReconciliationsMax int           `yaml:"reconciliations_max"` // reconciliations that run at once
	ThreadsRunningMax  int           `yaml:"threads_running_max"` // in MySQL; above it, reconciliations pause
	TargetLatencyMax   time.Duration `yaml:"target_latency_max"`  // of a round trip to Redis; above it, reconciliations pause
	BacklogMax         int           `yaml:"backlog_max"`         // pending events; above it, reconciliations pause
	KeysPerSecond      int           `yaml:"keys_per_second"`     // that all reconciliations together may read
	SamplesPerSecond   *int          `yaml:"samples_per_second"`  // events whose keys are checked later, see reconcile.Agreement
	RemovalsPerSecond  *int          `yaml:"removals_per_second"` // rows whose keys automatic reconciliations may remove

	SpotChecksPerSecond *int `yaml:"spot_checks_per_second"` // rows of each source that are compared all the time; 0: none
}

const spotChecksPerSecondDefault = 500

func (c *Config) Reconciliations() reconcile.Config {
	r, given := reconcile.Default(), c.Reconcile
	r.ReconciliationsMax = cmp.Or(given.ReconciliationsMax, r.ReconciliationsMax)
	r.ThreadsRunningMax = cmp.Or(given.ThreadsRunningMax, r.ThreadsRunningMax)
	r.TargetLatencyMax = cmp.Or(given.TargetLatencyMax, r.TargetLatencyMax)
	r.AboveUsualLatency = given.TargetLatencyMax == 0
	r.BacklogMax = cmp.Or(given.BacklogMax, r.BacklogMax)
	r.KeysPerSecond = cmp.Or(given.KeysPerSecond, r.KeysPerSecond)
	if given.SamplesPerSecond != nil {
		r.SamplesPerSecond = *given.SamplesPerSecond
	}
	r.SpotRowsPerSecond = *cmp.Or(given.SpotChecksPerSecond, new(spotChecksPerSecondDefault))
	if given.RemovalsPerSecond != nil {
		r.RemovalsPerSecond = *given.RemovalsPerSecond
	}
	return r
}

func (c *Config) Alerts() alert.Config {
	hooks := make([]alert.Hook, 0, len(c.Webhooks))
	for _, w := range c.Webhooks {
		hooks = append(hooks, alert.Hook{URL: w.URL, Kinds: w.Kinds, Lag: w.Lag, Secret: w.Secret, Format: w.Format})
	}
	return alert.Default(hooks...)
}

func defaults() Config {
	return Config{LogStore: "wal", WALSegmentMiB: 64, ElectionTimeout: 400 * time.Millisecond, DiskTimeout: 5 * time.Second, OnSIGTERM: "leave", MinVoters: 2, DrainDelay: time.Second,
		QuorumWait: 15 * time.Second, ShutdownTimeout: 25 * time.Second, OutageMax: reaper.Default().OutageMax, LogFormat: "text", LogLevel: "info",
		Backup: BackupConfig{Every: time.Hour, Keep: 24}}
}

// DevDefaults returns the configuration for a first look: one node in memory, on loopback.
func DevDefaults() Config {
	c := defaults()
	c.Dev, c.NodeID, c.HTTPAddr, c.PeerAddr = true, "dev", "127.0.0.1:7400", "127.0.0.1:0"
	c.ElectionTimeout, c.DrainDelay, c.MinVoters, c.OnSIGTERM = 100*time.Millisecond, 0, 1, "stop"
	return c
}

// UsageError is a mistake in the command line or the configuration. The exit code is 64, and each mistake is one
// sentence.
type UsageError struct{ Err error }

func (e UsageError) Error() string { return e.Err.Error() }
func (e UsageError) Unwrap() error { return e.Err }

func (c *Config) Validate() error {
	if c.Dev && len(c.Expect) == 0 {
		c.Expect = []Peer{{ID: c.NodeID, PeerAddr: c.PeerAddr}}
	}
	var faults []error
	fault := func(format string, a ...any) { faults = append(faults, fmt.Errorf(format, a...)) }
	if !mapping.ValidName(c.NodeID) {
		fault("node_id %q: 1 to 63 of a-z, 0-9, '.', '_', '-', beginning with a letter or digit", c.NodeID)
	}
	if _, known := c.Sources[c.Founding.Source]; c.Founding != (FoundingConfig{}) && (!known || c.Founding.ID == "") {
		fault("founding needs an id and the name of a source; once the cluster runs, you can remove the whole setting")
	}
	if c.DataDir == "" && !c.Dev {
		fault("data_dir is required (or -dev for a node in memory)")
	}
	if c.DataDir != "" && !filepath.IsAbs(c.DataDir) {
		fault("data_dir %q: write the whole path, beginning with /. A relative one, or one with ~, is another folder whenever the node is started elsewhere, and an empty folder begins a new cluster", c.DataDir)
	}
	if c.Cluster != "" && !mapping.ValidName(c.Cluster) {
		fault("cluster %q: 1 to 63 of a-z, 0-9, '.', '_', '-', beginning with a letter or digit", c.Cluster)
	}
	if c.Dev && c.DataDir != "" {
		fault("-dev keeps nothing on disk: it does not go with data_dir")
	}
	c.validateAddresses(fault)
	c.validateSecurity(fault)
	c.Backup.validate(fault)
	oneOf := func(key, value string, allowed ...string) {
		if !slices.Contains(allowed, value) {
			fault("%s %q: one of %s", key, value, strings.Join(allowed, ", "))
		}
	}
	oneOf("log_store", c.LogStore, "wal", "boltdb")
	oneOf("on_sigterm", c.OnSIGTERM, "leave", "stop")
	oneOf("log_format", c.LogFormat, "text", "json")
	oneOf("log_level", c.LogLevel, "debug", "info", "warn", "error")
	if c.ElectionTimeout < 50*time.Millisecond || c.ElectionTimeout > time.Minute {
		fault("election_timeout %s: between 50ms and 1m", c.ElectionTimeout)
	}
	if c.DiskTimeout < time.Second || c.DiskTimeout > 10*time.Minute {
		fault("disk_timeout %s: between 1s and 10m", c.DiskTimeout)
	}
	if c.WALSegmentMiB < 1 || c.WALSegmentMiB > 1024 {
		fault("wal_segment_mib %d: between 1 and 1024", c.WALSegmentMiB)
	}
	if c.MinVoters < 1 || c.DrainDelay < 0 || c.QuorumWait < 0 || c.ShutdownTimeout <= 0 {
		fault("min_voters, drain_delay, quorum_wait and shutdown_timeout must not be negative, and min_voters at least 1")
	}
	if err := c.Reaper().Validate(); err != nil {
		fault("outage_max: %s", withoutPrefix(err, reaper.ErrConfig))
	}
	for _, name := range sortedKeys(c.Sources) {
		if !mapping.ValidName(name) || c.Sources[name].DSN == "" {
			fault("source %q: a name of a-z, 0-9, '.', '_', '-' and a dsn", name)
		}
		for _, a := range c.Sources[name].accounts() {
			if _, err := mysql.ParseAddress(a.dsn); err != nil {
				fault("source %q: %s: %s", name, strings.Replace(a.setting, ".", ": ", 1), err)
			}
		}
		for _, replica := range c.Sources[name].Replicas {
			if host, port, err := net.SplitHostPort(replica); err != nil || host == "" || port == "" || strings.ContainsAny(replica, "@/") {
				fault("source %q: replicas: write each as host:port, such as 10.0.0.7:3306; the node logs in with the source's account", name)
			}
		}
		if _, err := c.Sources[name].TLS.client(); err != nil {
			fault("source %q: %s", name, err)
		}
		if err := c.Sources[name].Watch.Reaper().Validate(); err != nil {
			fault("source %q: watch: %s", name, withoutPrefix(err, reaper.ErrConfig))
		}
		if limit := c.Sources[name].Outbox.TransactionMax; limit != 0 && (limit < time.Minute || limit > 30*24*time.Hour) {
			fault("source %q: outbox: transaction_max %s: between 1m and 720h", name, limit)
		}
	}
	for _, name := range sortedKeys(c.Targets) {
		t := c.Targets[name]
		if !mapping.ValidName(name) || t.Addr == "" && len(t.Addrs) == 0 {
			fault("target %q: a name of a-z, 0-9, '.', '_', '-' and an addr", name)
		} else if _, _, err := t.Resolved(); err != nil {
			fault("target %q: addr: %s", name, err)
		} else if redis, err := t.Redis(name); err != nil {
			fault("%s", err)
		} else if err := redis.Validate(); err != nil {
			fault("%s", withoutPrefix(err, rediscache.ErrConfig))
		}
	}
	if err := c.Reconciliations().Validate(); err != nil {
		fault("reconcile: %s", withoutPrefix(err, reconcile.ErrConfig))
	}
	if err := c.Alerts().Validate(); err != nil {
		fault("webhooks: %s", withoutPrefix(err, alert.ErrConfig))
	}
	if len(faults) > 0 {
		return UsageError{Err: errors.Join(faults...)}
	}
	return nil
}

func (c *Config) validateAddresses(fault func(string, ...any)) {
	for _, a := range []struct{ key, addr string }{{"http_addr", c.HTTPAddr}, {"peer_addr", c.PeerAddr}} {
		host, _, err := net.SplitHostPort(a.addr)
		switch {
		case err != nil:
			fault("%s %q: host:port", a.key, a.addr)
		case host == "" || net.ParseIP(host) != nil && net.ParseIP(host).IsUnspecified():
			fault("%s %q: other nodes and clients connect to this address, so it must have a host; to listen on all interfaces, set %s_listen",
				a.key, a.addr, strings.TrimSuffix(a.key, "_addr"))
		case c.Dev && !net.ParseIP(host).IsLoopback():
			fault("%s %q: -dev has no security and listens on loopback addresses only", a.key, a.addr)
		}
	}
	for _, a := range []struct{ key, addr string }{{"http_listen", c.HTTPListen}, {"peer_listen", c.PeerListen}} {
		if _, _, err := net.SplitHostPort(a.addr); a.addr != "" && (err != nil || c.Dev) {
			fault("%s %q: host:port, and not with -dev", a.key, a.addr)
		}
	}
	seen := map[string]bool{}
	self := false
	for _, p := range c.Expect {
		if _, _, err := net.SplitHostPort(p.PeerAddr); err != nil || !mapping.ValidName(p.ID) {
			fault("expect %q: a node_id and host:port each", p.ID+"="+p.PeerAddr)
		}
		if seen[p.ID] {
			fault("expect names %q twice", p.ID)
		}
		seen[p.ID] = true
		if p.ID == c.NodeID {
			self = true
			if p.PeerAddr != c.PeerAddr {
				fault("expect gives this node the address %q, peer_addr is %q", p.PeerAddr, c.PeerAddr)
			}
		}
	}
	if !self {
		fault("expect must name all founding nodes, this one (%s) included", c.NodeID)
	}
}

func (c *Config) Peers() []replica.Peer {
	out := make([]replica.Peer, 0, len(c.Expect))
	for _, p := range c.Expect {
		out = append(out, replica.Peer{ID: p.ID, Addr: p.PeerAddr})
	}
	return out
}

func sortedKeys[V any](m map[string]V) []string {
	keys := make([]string, 0, len(m))
	for k := range m {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

package config

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// Resolved returns the target with the parts of its address in their own settings, if addr is more than host:port. A
// setting beside it takes precedence. ignored has the names of the options that only concern an application.
func (t TargetConfig) Resolved() (_ TargetConfig, ignored []string, err error) {
	isHostAndPort := strings.Contains(t.Addr, ":") && !strings.ContainsAny(t.Addr, "/@,=?")
	if t.Addr == "" || isHostAndPort {
		return t, nil, nil
	}

	a, err := address.ParseRedis(t.Addr, t.Password)
	if err != nil {
		return t, nil, err
	}

	t.Username, t.Password, t.DB = cmp.Or(t.Username, a.User), cmp.Or(t.Password, a.Password), cmp.Or(t.DB, a.DB)
	t.MasterName, t.SentinelPassword = cmp.Or(t.MasterName, a.MasterName), cmp.Or(t.SentinelPassword, a.SentinelPassword)
	if t.TLS == nil && a.Mode > address.Disabled {
		t.TLS = &TLSConfig{CA: a.CA, Cert: a.Cert, Key: a.Key, ServerName: a.ServerName, Verify: verifyWords[a.Mode]}
	}

	switch {
	case t.MasterName != "":
		t.Kind, t.Addr, t.Addrs = cmp.Or(t.Kind, string(rediscache.Sentinel)), "", a.Addrs
	case a.Cluster || t.Kind == string(rediscache.Cluster):
		t.Kind, t.Addr, t.Addrs = cmp.Or(t.Kind, string(rediscache.Cluster)), "", a.Addrs
	default:
		t.Addr = a.Addrs[0]
	}
	return t, a.Ignored, nil
}

// overridden returns a setting that names another place than the address does, or "". Database 0 in the address names none,
// because init always writes a number.
func (t TargetConfig) overridden(hasDB bool) string {
	a, _ := address.ParseRedis(t.Addr, t.Password) // Validate reports an error
	switch {
	case hasDB && a.DB != 0 && t.DB != a.DB:
		return "db"
	case t.MasterName != "" && a.MasterName != "" && t.MasterName != a.MasterName:
		return "master_name"
	}
	return ""
}

// resolveTargets resolves each target that can be, and refuses a setting that contradicts its address. Validate reports other faults.
func (c *Config) resolveTargets(lines map[string]int) error {
	for _, name := range sortedKeys(c.Targets) {
		target := "targets." + name
		if setting := c.Targets[name].overridden(lines[target+".db"] > 0); setting != "" {
			setting = target + "." + setting
			return fmt.Errorf("line %d: %s: contradicts %s.addr; remove the one that is wrong", lines[setting], setting, target)
		}

		if t, ignored, err := c.Targets[name].Resolved(); err == nil {
			c.Targets[name] = t
			c.noteIgnored(target+".addr", ignored)
		}
	}
	return nil
}

// noteIgnoredOfSources names the options of the sources' addresses that have no effect.
func (c *Config) noteIgnoredOfSources() {
	for _, name := range sortedKeys(c.Sources) {
		for _, account := range c.Sources[name].accounts() {
			parsed, _ := mysql.ParseAddress(account.dsn) // Validate reports an error
			c.noteIgnored("sources."+name+"."+account.setting, parsed.Ignored)
		}
	}
}

func (c *Config) noteIgnored(setting string, ignored []string) {
	if len(ignored) > 0 {
		c.Warnings = append(c.Warnings, address.IgnoredNote(setting, ignored))
	}
}

// account is one of the addresses of a source.
type account struct{ setting, dsn string }

// accounts returns those that are set.
func (c SourceConfig) accounts() (all []account) {
	for _, a := range []account{{"dsn", c.DSN}, {"watch.dsn", c.Watch.DSN}, {"outbox.dsn", c.Outbox.DSN}, {"binlog.dsn", c.Binlog.DSN}} {
		if a.dsn != "" {
			all = append(all, a)
		}
	}
	return all
}

// settingOf returns the name of the setting that a function selects.
func (c SourceConfig) settingOf(dsn func(SourceConfig) string) string {
	named := SourceConfig{DSN: "dsn", Outbox: OutboxConfig{DSN: "outbox.dsn"}, Binlog: BinlogConfig{DSN: "binlog.dsn"}}
	if c.Watch.DSN != "" {
		named.Watch.DSN = "watch.dsn"
	}
	return dsn(named)
}

// Zones returns the time zone that the address of each source names, or "".
func (c *Config) Zones() map[string]string {
	zones := map[string]string{}
	for name, source := range c.Sources {
		parsed, _ := mysql.ParseAddress(source.DSN) // Validate reports an error
		zones[name] = parsed.Zone
	}
	return zones
}

// UsersAndDatabases returns the user names and the databases that the accounts of a source have.
func (c SourceConfig) UsersAndDatabases() (users, databases []string) {
	for _, a := range c.accounts() {
		parsed, _ := mysql.ParseAddress(a.dsn) // Validate reports an error
		users = append(users, parsed.User)
		if a.setting != "watch.dsn" { // whose database is not used
			databases = append(databases, parsed.Database)
		}
	}

	slices.Sort(users)
	slices.Sort(databases)
	return slices.Compact(users), slices.Compact(databases)
}

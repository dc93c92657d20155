package config

import (
	"cmp"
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

// overridden returns the settings that name another place than the address does. Database 0 in the address names none,
// because init always writes a number.
func (t TargetConfig) overridden(hasDB bool) (settings []string) {
	a, _ := address.ParseRedis(t.Addr, t.Password) // Validate reports an error
	if hasDB && a.DB != 0 && t.DB != a.DB {
		settings = append(settings, "db")
	}
	if differ(t.MasterName, a.MasterName) {
		settings = append(settings, "master_name")
	}
	return settings
}

// differ reports whether two values are both set, and are not the same.
func differ[T comparable](a, b T) bool {
	var unset T
	return a != unset && b != unset && a != b
}

// resolveTargets resolves each target that can be. Validate reports the others.
func (c *Config) resolveTargets(lines map[string]int, warn func(string)) {
	for _, name := range sortedKeys(c.Targets) {
		target := "targets." + name
		for _, setting := range c.Targets[name].overridden(lines[target+".db"] > 0) {
			contradiction := target + "." + setting + " contradicts " + target + ".addr; remove the one that is wrong"
			c.Contradictions = append(c.Contradictions, contradiction)
			warn(contradiction)
		}

		if t, ignored, err := c.Targets[name].Resolved(); err == nil {
			c.Targets[name] = t
			noteIgnored(warn, "targets."+name+".addr", ignored)
		}
	}
}

// noteIgnoredOfSources names the options of the sources' addresses that have no effect.
func (c *Config) noteIgnoredOfSources(warn func(string)) {
	for _, name := range sortedKeys(c.Sources) {
		for _, account := range c.Sources[name].accounts() {
			parsed, _ := mysql.ParseAddress(account.dsn) // Validate reports an error
			noteIgnored(warn, "sources."+name+"."+account.setting, parsed.Ignored)
		}
	}
}

func noteIgnored(warn func(string), setting string, ignored []string) {
	if len(ignored) > 0 {
		warn(address.IgnoredNote(setting, ignored))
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

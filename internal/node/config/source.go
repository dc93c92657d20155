package config

import (
	"cmp"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/reaper"
	"github.com/quiescehq/quiesce/outbox/relay"
)

// OutboxConfig is the account for a source's outbox tables. Without it the node has no relay for the source, and checks
// no fences.
type OutboxConfig struct {
	DSN            string        `yaml:"dsn"`             // with the application's schema
	TransactionMax time.Duration `yaml:"transaction_max"` // longest time that a transaction can be open
}

// Relay returns the configuration of the relays. It is the same for all, so the longest transaction_max counts.
func (c *Config) Relay() relay.Config {
	r := relay.Default()
	var longest time.Duration
	for _, s := range c.Sources {
		if s.Outbox.DSN != "" {
			longest = max(longest, cmp.Or(s.Outbox.TransactionMax, r.TransactionMax))
		}
	}
	r.TransactionMax = cmp.Or(longest, r.TransactionMax)
	return r
}

// WatchConfig configures how the long transactions of a source are observed. Absent settings have their defaults.
type WatchConfig struct {
	DSN       string        `yaml:"dsn"` // for an account of its own on the same server; default: the source's DSN
	Threshold time.Duration `yaml:"threshold"`
	Every     time.Duration `yaml:"every"`
	Kill      string        `yaml:"kill"`
	KillUsers []string      `yaml:"kill_users"`
	KillIdle  time.Duration `yaml:"kill_idle"`
}

func (c WatchConfig) Reaper() reaper.Watch {
	w := reaper.DefaultWatch()
	if c.Threshold != 0 {
		w.Threshold = c.Threshold
	}
	if c.Every != 0 {
		w.Every = c.Every
	}
	if c.Kill != "" {
		w.Kill = reaper.Policy(c.Kill)
	}
	if c.KillIdle != 0 {
		w.KillIdle = c.KillIdle
	}
	w.KillUsers = c.KillUsers
	return w
}

func (c *Config) Reaper() reaper.Config {
	d := reaper.Default()
	d.OutageMax = c.OutageMax
	return d
}

// withoutPrefix removes the name of the package from an error, because the message names the setting.
func withoutPrefix(err, sentinel error) string {
	return strings.TrimPrefix(err.Error(), sentinel.Error()+": ")
}

// BinlogConfig is the account that reads a source's binary log.
type BinlogConfig struct {
	DSN      string `yaml:"dsn"`
	ReadRows bool   `yaml:"read_rows"` // every changed row is read with a SELECT, and none is taken from the log
}

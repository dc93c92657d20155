package config

import (
	"fmt"
	"slices"
	"strings"
)

// warnOfIdleBlocks warns of each block that is written but has no effect, because it lacks the setting that turns it on.
// lines has the settings of the file, and given reports whether a flag or a variable has set one.
func (c *Config) warnOfIdleBlocks(file string, lines map[string]int, given func(setting) bool) {
	warn := func(block, message string) {
		message = block + ": " + message
		if line := lines[block]; line > 0 {
			message = fmt.Sprintf("configuration file %s: line %d: %s", file, line, message)
		}
		c.Warnings = append(c.Warnings, message)
	}

	backupGiven := slices.ContainsFunc(c.settings(), func(s setting) bool { return strings.HasPrefix(s.key, "backup.") && given(s) })
	if c.Backup.Dir == "" && (lines["backup"] > 0 || backupGiven) {
		warn("backup", "has no dir, so this node writes no backups; set backup.dir to a folder, or remove the other backup settings")
	}

	for _, name := range sortedKeys(c.Sources) {
		source := c.Sources[name]
		if block := "sources." + name + ".binlog"; lines[block] > 0 && source.Binlog.DSN == "" {
			warn(block, "has no dsn, so this node cannot read the binary log; set dsn to an account that may, or remove the block")
		}
		if block := "sources." + name + ".outbox"; lines[block] > 0 && source.Outbox.DSN == "" {
			warn(block, "has no dsn, so this node cannot read the outbox table; set dsn to an account that may, or remove the block")
		}
	}
}

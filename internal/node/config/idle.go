package config

import (
	"errors"
	"fmt"
	"slices"
)

// refuseIdleBlocks refuses each block that would have no effect, because it lacks the setting that turns it on. lines has the
// settings of the file, and overridden has the settings of flags and variables.
func (c *Config) refuseIdleBlocks(lines map[string]int, overridden []string) error {
	var faults []error
	wantsBackups := lines["backup"] > 0 || slices.Contains(overridden, "backup.every") || slices.Contains(overridden, "backup.keep")
	if wantsBackups && c.Backup.Dir == "" && !slices.Contains(overridden, "backup.dir") { // an empty flag turns them off
		faults = append(faults, errors.New("backup: has no dir; set backup.dir to a folder, or remove the other backup settings"))
	}

	for _, name := range sortedKeys(c.Sources) {
		source := c.Sources[name]
		for _, block := range []account{{"binlog", source.Binlog.DSN}, {"outbox", source.Outbox.DSN}} {
			if block.dsn == "" && lines["sources."+name+"."+block.setting] > 0 {
				faults = append(faults, fmt.Errorf("source %q: %s: has no dsn; set dsn to an account for it, or remove the block", name, block.setting))
			}
		}
	}
	return errors.Join(faults...)
}

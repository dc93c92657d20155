package config

import (
	"path/filepath"
	"time"
)

// BackupConfig makes the node write backups by itself. Without Dir it writes none.
type BackupConfig struct {
	Dir   string        `yaml:"dir"`
	Every time.Duration `yaml:"every"`
	Keep  int           `yaml:"keep"` // files; older ones are removed
}

func (b BackupConfig) validate(fault func(string, ...any)) {
	if b.Dir != "" && !filepath.IsAbs(b.Dir) {
		fault("backup.dir %q: write the whole path, beginning with /", b.Dir)
	}
	if b.Every < time.Second {
		fault("backup.every %s: at least 1s; to write no backups, leave dir out", b.Every)
	}
	if b.Keep < 1 {
		fault("backup.keep %d: at least 1", b.Keep)
	}
}

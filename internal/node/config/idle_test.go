package config

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

func TestLoad_WarnsOfABlockThatTurnsNothingOn(t *testing.T) {
	t.Parallel()
	source := func(block string) string { return configtest.WithStores(`dsn: "u@tcp(a:1)/b", `+block, `addr: "a:1"`) }
	for _, c := range []struct{ text, flags, want string }{
		{configtest.Good + "backup: {every: 1h, keep: 7}\n", "", "node.yaml: line 12: backup: has no dir"},
		{configtest.Good + "backup: {}\n", "", "backup: has no dir"},
		{configtest.Good + "backup:\n", "", "backup: has no dir"},
		{configtest.Good + "backup: {dir: ''}\n", "", "backup: has no dir"},
		{configtest.Good, "--backup-every 1h", "backup: has no dir"},
		{configtest.Good + "backup: {keep: 7}\n", "--backup-dir /backups", ""},
		{configtest.Good + "backup: {dir: /backups}\n", "", ""},
		{source("binlog: {}"), "", "node.yaml: line 10: sources.main.binlog: has no dsn"},
		{source("outbox: {transaction_max: 1h}"), "", "sources.main.outbox: has no dsn"},
		{source(`binlog: {dsn: "u@tcp(a:1)/b"}, watch: {}`), "", ""},
	} {
		cfg, err := loadText(t, c.text, strings.Fields(c.flags)...)
		got := strings.Join(cfg.Warnings, "\n")
		if err != nil || len(cfg.Warnings) > 1 || (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s%s\n got %q, %v\nwant %q", c.text, c.flags, got, err, c.want)
		}
	}
}

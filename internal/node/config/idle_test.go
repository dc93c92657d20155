package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

func TestLoad_RefusesABlockThatTurnsNothingOn(t *testing.T) {
	t.Parallel()
	source := func(block string) string { return configtest.WithStores(`dsn: "u@tcp(a:1)/b", `+block, `addr: "a:1"`) }
	for _, c := range []struct{ text, flags, want string }{
		{configtest.Good + "backup: {every: 1h, keep: 7}\n", "", "node.yaml: line 12: backup: has no dir"},
		{configtest.Good + "backup: {}\n", "", "backup: has no dir"},
		{configtest.Good + "backup:\n", "", "backup: has no dir"},
		{configtest.Good + "backup: null\n", "", ""},
		{source("outbox: null, binlog: ~"), "", ""},
		{configtest.Good + "backup: {dir: ''}\n", "", "backup: has no dir"},
		{configtest.Good, "--backup-every 1h", "backup: has no dir"},
		{configtest.Good + "backup: {keep: 7}\n", "--backup-dir /backups", ""},
		{configtest.Good + "backup: {dir: /backups}\n", "", ""},
		{configtest.Good + "backup: {dir: /backups}\n", "--backup-dir=", ""},
		{source("binlog: {}"), "", "node.yaml: line 10: source \"main\": binlog: has no dsn"},
		{source("outbox: {transaction_max: 1h}"), "", "outbox: has no dsn"},
		{source(`binlog: {dsn: "u@tcp(a:1)/b"}, watch: {}`), "", ""},
	} {
		_, err := loadText(t, c.text, strings.Fields(c.flags)...)
		if (err == nil) != (c.want == "") || !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s%s\n got %v\nwant %q", c.text, c.flags, err, c.want)
		}
	}
}

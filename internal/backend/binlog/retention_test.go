package binlog

import (
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/mapping"
)

const expirySetting = "binlog_expire_logs_seconds"

func TestRetention_IsThatOfTheProviderOrUnknown(t *testing.T) {
	t.Parallel()
	const rds, month = "/rdsdbbin/mysql-8.4.5.R1/", "2592000"
	for _, c := range []struct {
		server settings
		want   time.Duration
		level  mysql.Level
		says   string // empty: there is no finding
	}{
		{settings{expirySetting: "0"}, 0, mysql.LevelNote, ""},
		{settings{expirySetting: month}, 30 * day, mysql.LevelNote, ""},
		{settings{expirySetting: "3600"}, time.Hour, mysql.LevelWarning, "SET PERSIST"},
		{settings{expirySetting: "3600", "binlog_expire_logs_auto_purge": "OFF"}, 0, mysql.LevelNote, ""},
		{settings{expirySetting: "0", "expire_logs_days": "2"}, 2 * day, mysql.LevelNote, ""},
		{settings{expirySetting: month, "basedir": rds}, RetentionUnknown, mysql.LevelWarning, "GRANT SELECT ON mysql.rds_configuration TO me"},
		{settings{expirySetting: month, rdsRetention: ""}, RetentionNone, mysql.LevelWarning, rdsKeepAWeek},
		{settings{expirySetting: month, rdsRetention: "2"}, 2 * time.Hour, mysql.LevelWarning, rdsKeepAWeek},
		{settings{expirySetting: "60", rdsRetention: "24"}, day, mysql.LevelNote, ""},
		{settings{"aurora_version": "3.08.0", "basedir": rds}, RetentionUnknown, mysql.LevelWarning, "GRANT SELECT"},
		{settings{"aurora_version": "3.08.0", rdsRetention: ""}, RetentionUnknown, mysql.LevelWarning, "within a day: " + rdsKeepAWeek},
		{settings{"aurora_version": "3.08.0", rdsRetention: "2160"}, 90 * day, mysql.LevelNote, ""},
		{settings{"version": "8.0.42-azure", expirySetting: "0"}, RetentionNone, mysql.LevelWarning, "server parameters"},
		{settings{"aad_auth_only": "OFF", expirySetting: "0"}, RetentionNone, mysql.LevelWarning, "as soon as it can"},
		{settings{"version": "8.0.42-azure", expirySetting: "604800"}, 7 * day, mysql.LevelNote, ""},
		{settings{"version": "8.0.31-google", expirySetting: "86400"}, day, mysql.LevelNote, ""},
		{settings{"version": "8.0.31-google", expirySetting: "600"}, 10 * time.Minute, mysql.LevelWarning, "database flags"},
		{settings{"version": "8.0.31-google", expirySetting: month}, RetentionUnknown, mysql.LevelNote, "unknown"},
		{settings{"version": "8.0.31-google", expirySetting: "0"}, RetentionUnknown, mysql.LevelNote, "unknown"},
		{settings{"rds_release_date": "20240731", expirySetting: month}, RetentionUnknown, mysql.LevelWarning, "unknown"},
	} {
		if got := c.server.retention(); got != c.want {
			t.Errorf("%v: the retention is %v, want %v", c.server, got, c.want)
		}
		var found findings
		c.server.checkRetention(&found, "me")
		fits := len(found) == 1 && found[0].Level == c.level && strings.Contains(found[0].Reason, c.says)
		if c.says == "" {
			fits = len(found) == 0
		}
		if !fits {
			t.Errorf("%v: %v, want %q", c.server, found, c.says)
		}
	}
}

func TestRemedies_OnManagedServersNeedNeitherSETNorAFile(t *testing.T) {
	t.Parallel()
	for _, server := range []settings{
		{"basedir": "/rdsdbbin/mysql/"}, {"basedir": "/rdsdbbin/mariadb/", "version": "10.11.9-MariaDB-log"}, {"aurora_version": "3.08.0"},
		{"version": "8.0.42-azure"}, {"version": "8.0.31-google"}, {"rds_release_date": "20240731"},
	} {
		server["binlog_format"], server["binlog_order_commits"], server["wsrep_on"] = "MIXED", "OFF", "ON"
		server["binlog_row_metadata"], server[expirySetting] = "MINIMAL", "60"
		var found findings
		for _, fault := range server.faults() {
			found.failed(fault)
		}
		server.checkFormat(&found, mapping.Spec{})
		server.checkRetention(&found, "me")
		if len(found) < 5 {
			t.Errorf("%v: only %v", server, found)
		}
		for _, f := range found {
			if strings.Contains(f.Reason, "SET ") || strings.Contains(f.Reason, "write log") || strings.Contains(f.Reason, "'s configuration") {
				t.Errorf("%s: got %q, want advice without SET or a change of the configuration file", server.provider(), f.Reason)
			}
		}
	}
}

package binlog

import (
	"context"
	"strconv"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// Special values of [Head.Retention].
const (
	RetentionUnknown = -time.Second // a provider decides it by a setting that the account cannot read
	RetentionNone    = time.Second  // a provider purges the log as soon as it does not need it any more
)

const (
	day = 24 * time.Hour

	// retentionMin is how long a log should be kept, so that an outage does not end in a reconciliation.
	retentionMin = day

	// rdsRetention is the setting by which RDS and Aurora purge the log. It is no variable, but is kept among the settings:
	// absent if the account cannot read it, and empty if it is NULL.
	rdsRetention = "binlog retention hours"
	rdsReadEvery = time.Minute
	rdsKeepAWeek = "CALL mysql.rds_set_configuration('" + rdsRetention + "', 168)"
)

// RDSGrant returns the statements that let the account of [Setup] read how long Amazon RDS or Aurora keeps the log. Other
// servers refuse them.
func RDSGrant() []string {
	return []string{
		"-- Amazon purges the binary log early, unless you run: " + rdsKeepAWeek,
		rdsGrant(accountName),
	}
}

func rdsGrant(account string) string { return "GRANT SELECT ON mysql.rds_configuration TO " + account }

// rdsReading is what an account has last seen of rdsRetention.
type rdsReading struct {
	at    time.Time
	found bool
	hours string
}

// addRDSRetention adds rdsRetention to the settings. It asks the server at most once in rdsReadEvery. A failure leaves the
// former value, because capture works without it.
func (s *Server) addRDSRetention(ctx context.Context, v settings) {
	var reading rdsReading
	if last := s.rds.Load(); last != nil {
		reading = *last
	}

	if time.Since(reading.at) >= rdsReadEvery {
		if fresh, err := s.readRDSRetention(ctx); err == nil {
			reading = fresh
		}
		reading.at = time.Now()
		s.rds.Store(&reading)
	}

	if reading.found {
		v[rdsRetention] = reading.hours
	}
}

// readRDSRetention uses Amazon's table or its procedure. It first asks which of them the account sees, so that other
// servers get no statement that fails.
func (s *Server) readRDSRetention(ctx context.Context) (reading rdsReading, err error) {
	const (
		seesTable     = "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA = 'mysql' AND TABLE_NAME = 'rds_configuration'"
		seesProcedure = "SELECT 1 FROM information_schema.ROUTINES WHERE ROUTINE_SCHEMA = 'mysql' AND ROUTINE_NAME = 'rds_show_configuration'"
	)

	for _, way := range []struct{ sees, read string }{
		{seesTable, "SELECT name, value FROM mysql.rds_configuration"},
		{seesProcedure, "CALL mysql.rds_show_configuration()"},
	} {
		visible := false
		if err = s.account.Each(ctx, way.sees, nil, func(map[string]string) { visible = true }); err == nil && visible {
			err = s.account.Each(ctx, way.read, nil, func(cell map[string]string) {
				if cell["name"] == rdsRetention {
					reading.found, reading.hours = true, cell["value"]
				}
			})
		}
		if err != nil || reading.found {
			break
		}
	}
	return reading, err
}

// retention returns [Head.Retention].
func (v settings) retention() time.Duration {
	expiry := v.duration("binlog_expire_logs_seconds", time.Second)
	if expiry == 0 {
		expiry = v.duration("expire_logs_days", day)
	}

	switch p := v.provider(); p {
	case amazonRDS, aurora:
		hours, readable := v[rdsRetention]
		if kept := v.duration(rdsRetention, time.Hour); kept > 0 {
			return kept
		}
		if p == amazonRDS && readable && hours == "" {
			return RetentionNone
		}
		return RetentionUnknown
	case azure:
		return max(expiry, RetentionNone)
	case cloudSQL: // the backup settings may shorten it, but not below a day
		if expiry == 0 || expiry > day {
			return RetentionUnknown
		}
		return expiry
	case alibaba:
		return RetentionUnknown
	}

	if v["binlog_expire_logs_auto_purge"] == "OFF" {
		return 0
	}
	return expiry
}

// duration returns a setting that counts a unit, or 0 if it is no number.
func (v settings) duration(name string, unit time.Duration) time.Duration {
	count, _ := strconv.ParseFloat(v[name], 64)
	return time.Duration(count * float64(unit))
}

// checkRetention adds a finding if the log is not known to be kept for retentionMin. account is as a GRANT names it.
func (v settings) checkRetention(out *findings, account string) {
	const unknown = "it is unknown how long the server keeps its binary log, because "
	p, retention := v.provider(), v.retention()
	amazon := p == amazonRDS || p == aurora
	_, readable := v[rdsRetention]

	keepLonger := v.set("binlog_expire_logs_seconds", "604800")
	if amazon {
		keepLonger = rdsKeepAWeek
	}

	warn := func(format string, args ...any) { out.add(mysql.LevelWarning, "source", format, args...) }
	switch {
	case retention == 0, retention >= retentionMin:
	case retention == RetentionNone && p != selfManaged:
		warn("%s purges the binary log as soon as it can, so even a short outage may end in a reconciliation: %s", p, keepLonger)
	case retention > 0:
		warn("the server purges its binary log after %v, and a longer outage ends in a reconciliation: %s", retention, keepLonger)
	case amazon && !readable:
		warn(unknown+"the binlog account may not read that setting of %s: %s", p, rdsGrant(account))
	case amazon:
		warn(unknown+"%s has no retention set, and then usually purges it within a day: %s", p, keepLonger)
	case p == cloudSQL:
		out.add(mysql.LevelNote, "source", unknown+"the days of transaction logs in the backup settings of %s may limit it too", p)
	default:
		warn(unknown+"%s decides that outside MySQL: in its console, make sure that the instance keeps local binary logs for a day or more", p)
	}
}

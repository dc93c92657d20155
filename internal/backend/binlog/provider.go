package binlog

import (
	"fmt"
	"strings"
)

// provider is the managed service that runs a server. Its users can neither edit the server's configuration nor set global
// variables. docs/managed.md lists the sources of what is said about each.
type provider string

const (
	selfManaged provider = ""
	amazonRDS   provider = "Amazon RDS"
	aurora      provider = "Amazon Aurora"
	azure       provider = "Azure"
	cloudSQL    provider = "Cloud SQL"
	alibaba     provider = "Alibaba Cloud"
)

func (v settings) provider() provider {
	has := func(name string) bool { _, known := v[name]; return known }
	switch {
	case has("aurora_version"):
		return aurora
	case strings.Contains(v["version"], "-azure"), has("aad_auth_only"):
		return azure
	case strings.Contains(v["version"], "-google"):
		return cloudSQL
	case has("rds_release_date"):
		return alibaba
	case strings.HasPrefix(v["basedir"], "/rdsdbbin/"), strings.HasSuffix(v["log_bin_basename"], "/mysql-bin-changelog"), has(rdsRetention):
		return amazonRDS
	}
	return selfManaged
}

// parameters says where a provider's users change variables.
var parameters = map[provider]string{
	amazonRDS: "the DB parameter group of the instance",
	aurora:    "the DB cluster parameter group",
	azure:     "the server parameters, in the Azure portal or with az mysql flexible-server parameter set",
	cloudSQL:  "the database flags of the Cloud SQL instance",
	alibaba:   "the parameters of the instance, in the console of Alibaba Cloud",
}

// set returns how to change a dynamic variable for good.
func (v settings) set(name, value string) string {
	switch p := v.provider(); {
	case p == aurora && name == "binlog_format":
		return v.setAtStart(name, value)
	case p != selfManaged:
		return fmt.Sprintf("set %s to %s in %s", name, value, parameters[p])
	case v.mariaDB():
		return fmt.Sprintf("SET GLOBAL %[1]s = %[2]s; and write %[1]s=%[2]s into the server's configuration", name, value)
	}
	return fmt.Sprintf("SET PERSIST %s = %s", name, value)
}

// setAtStart returns how to change a variable that the server reads only when it starts.
func (v settings) setAtStart(name, value string) string {
	if p := v.provider(); p != selfManaged {
		return fmt.Sprintf("set %s to %s in %s, and restart the server", name, value, parameters[p])
	}
	return fmt.Sprintf("write %s=%s into the server's configuration, and restart it", name, value)
}

// enableLog returns how to turn the binary log on.
func (v settings) enableLog() string {
	switch p := v.provider(); p {
	case selfManaged:
		return "write log_bin=binlog and binlog_format=ROW into its configuration, remove skip-log-bin, and restart it"
	case amazonRDS:
		return "turn on automated backups, by giving the instance a backup retention period of at least one day"
	case aurora:
		return v.setAtStart("binlog_format", "ROW")
	case cloudSQL:
		return "turn on point-in-time recovery for the instance, which restarts it"
	default:
		return "connect to the primary instance, or ask " + string(p) + " how to turn the log on"
	}
}

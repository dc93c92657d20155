package binlog

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// settings has global variables. Those that the server does not know are absent.
type settings map[string]string

func (v settings) mariaDB() bool { return strings.Contains(strings.ToLower(v["version"]), "mariadb") }

// isGalera also recognizes Percona XtraDB Cluster, which has wsrep_on only in sessions.
func (v settings) isGalera() bool {
	if on, isGlobal := v["wsrep_on"]; isGlobal {
		return on == "ON"
	}
	return v["wsrep_provider"] != "" && !strings.EqualFold(v["wsrep_provider"], "none")
}

func (v settings) isMariaDBGalera() bool { return v.mariaDB() && v.isGalera() }

func (v settings) kind() string {
	switch {
	case v.mariaDB():
		return kindMariaDB
	case v["gtid_mode"] == "ON":
		return kindGTID
	}
	return kindFile
}

// settings returns the present ones.
func (s *Server) settings(ctx context.Context) (settings, error) {
	v, err := s.readSettings(ctx)
	if errors.Is(err, mysql.ErrLogin) {
		return nil, unfitLogin()
	}

	if err == nil {
		s.account.NoteFlavour(v.mariaDB())
		s.addRDSRetention(ctx, v)
		s.awaitStatement.Store(v.awaitStatement())
	}
	return v, err
}

// listLasts is how long a list of the variables is used. A plugin that is installed later, such as Group Replication, adds variables.
const listLasts = time.Minute

// readSettings lists the variables only if the server is new or the last list is old. A list makes the server go through all that it
// has, which takes ten times as long as selecting some by name. But selecting one that it does not have is an error.
func (s *Server) readSettings(ctx context.Context) (settings, error) {
	if shown := s.shown.Load(); shown != nil && time.Since(*s.shownAt.Load()) < listLasts {
		v, err := s.selectSettings(ctx, *shown)
		isSameServer := err == nil && v["version"] == (*shown)["version"] && v.server() == shown.server()
		hasNotAnswered := err != nil && mysql.ErrorNumber(err) == 0 // a list would fail too
		if isSameServer || hasNotAnswered {
			return v, err
		}
	}

	v := settings{}
	err := s.account.Each(ctx, showSettings, nil, func(cell map[string]string) { v[cell["variable_name"]] = cell["value"] })
	if err == nil {
		s.shownAt.Store(new(time.Now()))
		s.shown.Store(new(maps.Clone(v)))
	}
	return v, err
}

const showSettings = `SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'server_id', 'server_uuid', 'server_uid', 'read_only', 'log_bin', 'gtid_mode',
	'binlog_format', 'binlog_order_commits', 'binlog_row_image', 'binlog_row_metadata', 'binlog_expire_logs_seconds',
	'lower_case_table_names', 'innodb_native_foreign_keys', 'wsrep_on', 'log_slave_updates', 'hostname', 'port', 'datadir',
	'log_replica_updates', 'gtid_slave_pos', 'expire_logs_days', 'binlog_expire_logs_auto_purge',
	'basedir', 'log_bin_basename', 'aurora_version', 'aad_auth_only', 'rds_release_date', 'partial_revokes',
	'group_replication_single_primary_mode', 'wsrep_provider')`

// switchWords has the words with which a list shows the values of a switch.
var switchWords = map[string]string{"0": "OFF", "1": "ON"}

// selectSettings returns the present values of the variables that a list has shown, in the form that they have there.
func (s *Server) selectSettings(ctx context.Context, shown settings) (settings, error) {
	var columns []string
	for _, name := range slices.Sorted(maps.Keys(shown)) {
		columns = append(columns, "@@global."+name+" AS "+mysql.Quote(name))
	}

	v := settings{}
	err := s.account.Each(ctx, "SELECT "+strings.Join(columns, ", "), nil, func(cell map[string]string) { v = cell })

	for name, value := range v {
		isSwitch := shown[name] == "ON" || shown[name] == "OFF"
		if word := switchWords[value]; isSwitch && word != "" {
			v[name] = word
		}
	}
	return v, err
}

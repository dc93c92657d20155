package mysql

import (
	"context"
	"maps"
	"regexp"
	"strings"
)

// An OPTIMIZE TABLE gives the outbox table a new id, as a TRUNCATE does, but keeps its rows. The server's counts of statements tell them apart.

// ddlCounts has the counters in replacingDDL, and the fingerprint of the running server, because a restart resets them.
type ddlCounts map[string]string

// replacingDDL has the server's counters of all statements that can empty a table, or put another one in its place.
var replacingDDL = []string{"Com_truncate", "Com_create_table", "Com_alter_table", "Com_rename_table", "Com_drop_table", "Com_create_db", "Com_drop_db"}

var mayReplace = regexp.MustCompile(`(?i)\b(truncate|create|alter|rename|drop)\b`)

// KeepsOutboxOf reports whether no statement can have emptied or replaced the outbox table since an earlier reading.
func (s Storage) KeepsOutboxOf(earlier Storage) bool {
	return earlier.before != nil && maps.Equal(earlier.before, s.after)
}

// status returns some of the server's status variables by name, or nil unless it has them all.
func (o *OutboxSource) status(ctx context.Context, names []string) (map[string]string, error) {
	values := map[string]string{}
	question := "SHOW GLOBAL STATUS WHERE Variable_name IN ('" + strings.Join(names, "', '") + "')"
	err := o.source.each(ctx, question, nil, func(cell map[string]string) { values[cell["variable_name"]] = cell["value"] })
	if err != nil || len(values) < len(names) {
		return nil, err
	}
	return values, nil
}

// countDDL returns nil if the server does not tell.
func (o *OutboxSource) countDDL(ctx context.Context) (counts ddlCounts, err error) {
	if counts, err = o.status(ctx, replacingDDL); counts == nil {
		return nil, err
	}

	counts["server"], err = o.Fingerprint(ctx)
	return counts, err
}

// countEndedDDL also returns nil if such a statement may be running on the outbox table, because the server counts it when it begins.
func (o *OutboxSource) countEndedDDL(ctx context.Context) (ddlCounts, error) {
	counts, err := o.countDDL(ctx)
	if err != nil {
		return nil, err
	}

	err = o.source.eachSession(ctx, o.source.pool, "INFO", "INFO LIKE '%quiesce_outbox%'", func(cell map[string]string) {
		if statement := strings.ToLower(cell["info"]); strings.Contains(statement, "quiesce_outbox") && mayReplace.MatchString(statement) {
			counts = nil
		}
	})
	return counts, err
}

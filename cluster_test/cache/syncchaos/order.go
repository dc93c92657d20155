package syncchaos

import (
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
)

// commitsByKey returns, for each key, the serials of the transactions that changed it, in the order of their commits.
func commitsByKey(ctx context.Context, db *sql.DB) (map[string][]string, error) {
	rows, err := db.QueryContext(ctx, "SELECT k, serial FROM journal ORDER BY seq")
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	commits := map[string][]string{}
	for rows.Next() {
		var key, serial string
		if err := rows.Scan(&key, &serial); err != nil {
			return nil, err
		}
		if !slices.Contains(commits[key], serial) {
			commits[key] = append(commits[key], serial)
		}
	}
	return commits, rows.Err()
}

// valueOrder counts the writes that gave a key the value of an earlier commit than the one that it had. It counts each of
// them once, although several lives may have it.
func (v *Verdict) valueOrder(commits map[string][]string, lives []life) {
	wentBack := map[string]bool{}
	for _, l := range lives {
		for key, serials := range l.writes {
			had := 0
			for _, serial := range serials {
				position := slices.Index(commits[key], serial)
				if position < 0 {
					continue // written counts the values that were never committed
				}
				if position < had {
					wentBack[fmt.Sprintf("%s went back from the value of %s to that of %s", key, commits[key][had], serial)] = true
				}
				had = position
			}
		}
	}
	v.Backwards += len(wentBack)
	v.differences = append(v.differences, slices.Sorted(maps.Keys(wentBack))...)
}

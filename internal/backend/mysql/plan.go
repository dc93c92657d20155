package mysql

import (
	"context"
	"errors"
	"fmt"
	"strconv"
)

// errPlan means that the server's answer to EXPLAIN has an unknown form.
var errPlan = errors.New("the server's answer to EXPLAIN is not understood")

// planStep is how the server reads one table of a statement.
type planStep struct {
	table        string // empty for a step without a table, for example if the statement finds nothing
	access       string // the column "type", such as const, range, or ALL for a scan of the whole table
	possibleKeys string
	key          string
	rows         uint64 // the optimizer's estimate; 0 if there is none, for example for a table that is known to be empty
}

// plan returns how the server would execute a statement, in at least one step. It specifies the format, because the
// defaults of MySQL and MariaDB differ and can be changed.
func (s *Source) plan(ctx context.Context, statement string) ([]planStep, error) {
	var steps []planStep
	var fault error
	err := s.each(ctx, "EXPLAIN FORMAT=TRADITIONAL "+statement, nil, func(cell map[string]string) {
		for _, name := range []string{"table", "type", "possible_keys", "key", "rows"} {
			if _, there := cell[name]; !there {
				fault = fmt.Errorf("%w: it has no column %q", errPlan, name)
				return
			}
		}
		step := planStep{table: cell["table"], access: cell["type"], possibleKeys: cell["possible_keys"], key: cell["key"]}
		if rows := cell["rows"]; rows != "" {
			var err error
			if step.rows, err = strconv.ParseUint(rows, 10, 64); err != nil {
				fault = fmt.Errorf("%w: %q is no number of rows", errPlan, rows)
			}
		}
		steps = append(steps, step)
	})
	if err == nil && fault == nil && len(steps) == 0 {
		fault = fmt.Errorf("%w: it is empty", errPlan)
	}
	if err == nil {
		err = s.wrap(ctx, fault)
	}
	return steps, err
}

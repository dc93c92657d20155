package stores

import (
	"context"
	"errors"

	"github.com/quiescehq/quiesce/bench/system"
)

// Watch returns a function that returns the processor seconds of some processes, of MySQL and of Redis since this call.
func (p *Pair) Watch(pids ...int) func() (own, mysql, redis float64, err error) {
	mysqlPID, redisPID := p.PIDs()
	watches := [...]system.Watch{system.StartWatch(pids...), system.StartWatch(mysqlPID), system.StartWatch(redisPID)}
	return func() (own, mysql, redis float64, err error) {
		var seconds [len(watches)]float64
		for i, w := range watches {
			used, failure := w.Used()
			seconds[i], err = used.Seconds(), errors.Join(err, failure)
		}
		return seconds[0], seconds[1], seconds[2], err
	}
}

// Status returns a global status variable of MySQL. Asking for it counts as one of the Questions.
func (p *Pair) Status(ctx context.Context, name string) (n int, err error) {
	err = p.DB.QueryRowContext(ctx, "SHOW GLOBAL STATUS LIKE '"+name+"'").Scan(&name, &n)
	return n, err
}

package catalog

import "context"

// targetChecksMax limits the checks of mappings that use one target at once. Each takes a connection, of which a small Redis has few
// to spare, and more scans would each see fewer keys in their time.
const targetChecksMax = 4

// enterTarget waits until a check may use a target. The caller must call leave, and must not enter again before that.
func (m Mappings) enterTarget(ctx context.Context, target string) (leave func(), err error) {
	limit := m.targetChecks[target]
	if err := limit.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	return func() { limit.Release(1) }, nil
}

package statement

import "context"

// Observer receives a table that a query reads, with Quiesce's name for its server or "". It must not block.
type Observer func(source string, table Table)

type observerKey struct{}

// WithObserver returns a context whose queries are reported to an observer.
func WithObserver(ctx context.Context, observe Observer) context.Context {
	return context.WithValue(ctx, observerKey{}, observe)
}

// Report passes the tables of a query to the observer of its context, if there is one.
func Report(ctx context.Context, source, query string) {
	observe, observed := ctx.Value(observerKey{}).(Observer)
	if !observed {
		return
	}
	for _, table := range Tables(query) {
		observe(source, table)
	}
}

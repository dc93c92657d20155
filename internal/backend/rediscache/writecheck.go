package rediscache

import (
	"context"
	"crypto/rand"
	"slices"
)

// MayRefuseWrites reports whether INFO shows a state in which a server usually refuses all writes. [Target.CheckWrites] is certain.
func (i Identity) MayRefuseWrites() bool {
	return i.Role != RolePrimary || i.Loading || slices.ContainsFunc(i.Servers, func(s Server) bool { return s.writesAtRisk })
}

func (t *redisTarget) CheckWrites(ctx context.Context) error {
	const what = "check writes"
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return t.fail(ctx, what, err)
	}

	for _, key := range l.withMarkerOnEach("check-"+rand.Text(), nil) {
		at, err := l.nodeOf(slotOf(key))
		if err == nil {
			err = l.nodes[at].client.HDel(ctx, key, markerField).Err()
		}
		if err != nil && !t.isRefusal(err) { // an account can do without Quiesce's own keys
			return t.fail(ctx, what, err)
		}
	}
	return nil
}

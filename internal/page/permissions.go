package page

import (
	"slices"

	"github.com/quiescehq/quiesce/internal/cluster/access"
)

// permissions decide what a screen offers. They protect nothing, because the API checks each request. They are empty if the
// node is too old to report them, and the page then offers everything.
type permissions access.Rights

func (p permissions) cover(level access.Level, names ...string) bool {
	return len(p) == 0 || !slices.ContainsFunc(names, func(name string) bool { return !access.Rights(p).Cover(level, name) })
}

// May reports whether the viewer can now operate all the names.
func (v view) May(names ...string) bool { return v.MayAll(names) }

// MayAll is May for a list, which a template cannot spread.
func (v view) MayAll(names []string) bool {
	return !v.Stale && v.permissions.cover(access.Operate, names...)
}

// SeesAll reports whether an empty list means that the cluster has no such thing.
func (v view) SeesAll() bool { return v.permissions.cover(access.Read, access.All) }

package plan

import (
	"context"

	"github.com/quiescehq/quiesce/client/api"
)

// warnOfFile says what the next apply does to a change that a command makes to the cache of a file.
func (d *checking) warnOfFile(ctx context.Context, asked api.CacheRequest) {
	switch {
	case d.isEntry, d.isConfirmed, d.record.File == "", d.keepsSpec():
	case d.outlastsApply(ctx, asked):
		d.note("warning", "a YAML file (name: %s) declares this cache, so edit the file too if it mentions what changes here", d.record.File)
	default:
		d.note("warning", "a YAML file (name: %s) declares this cache, and its next apply undoes this change, so edit the file too", d.record.File)
	}
}

// outlastsApply reports whether the request only fits the cache to a migration, and changes settings that an entry keeps unless it
// mentions them. To find out, it declares the cache with only those parts of the request.
func (d *checking) outlastsApply(ctx context.Context, asked api.CacheRequest) bool {
	if !d.sameTable() || d.old.Target != d.spec.Target {
		return false
	}

	lasting := api.CacheRequest{Exclude: asked.Exclude, Renamed: asked.Renamed, SkipTables: asked.SkipTables, Keep: asked.Keep, OwnsPrefix: d.ownsPrefix}
	if d.spec.Way == d.old.Way {
		lasting.Way = asked.Way
	}

	fitted, err := d.declare(ctx, d.name, d.stored(d.name), lasting, func(string) error { return nil }) // the caller may use these servers
	return err == nil && sameSpec(fitted.spec, d.spec)
}

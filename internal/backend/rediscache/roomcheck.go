package rediscache

import (
	"context"
	"crypto/rand"
	_ "embed"
	"slices"
)

// tryMeasures is like tryCommands, for the commands with which the apply script measures the memory.
var tryMeasures = newScript(tryMeasuresSource)

//go:embed trymeasures.lua
var tryMeasuresSource string

// measureWarnings says what happens without each of those commands.
var measureWarnings = map[string]string{
	"INFO": "this Redis refuses INFO in scripts, so Quiesce estimates its free memory, and may leave keys out before it is full",
	"MEMORY USAGE": "this Redis refuses MEMORY USAGE in scripts, so when it is nearly full, Quiesce may remove a changed key " +
		"instead of updating it; allow memory|usage if you can",
}

func (t *redisTarget) CheckRoom(ctx context.Context, id Identity) (warnings []string, err error) {
	const what = "check the commands that measure memory"
	if _, limited := id.Room(); !limited || t.MayEvict() {
		return nil, nil
	}
	l, err := t.fleet.layout(ctx)
	if err != nil {
		return nil, t.fail(ctx, what, err)
	}

	for _, key := range l.withMarkerOnEach("check-"+rand.Text(), nil) {
		at, err := l.nodeOf(slotOf(key))
		if err != nil {
			return nil, t.fail(ctx, what, err)
		}
		commands, _, err := t.refusedIn(ctx, l.nodes[at], tryMeasures, key)
		if err != nil {
			return nil, t.fail(ctx, what, err)
		}
		for _, command := range commands {
			warnings = append(warnings, measureWarnings[command])
		}
	}

	slices.Sort(warnings)
	return slices.Compact(warnings), nil
}

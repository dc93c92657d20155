package rediscache

import (
	"context"
	_ "embed"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// In a Redis Cluster, a script may only have keys of one slot, so nearly every call has a single key. [ApplySource] spends half of such
// a call on defining functions that it does not need. The usual writes therefore take two shortcuts, with the same guards and the same
// outcomes. (TestSingle_AgreesWithTheGeneralScript)

// singleSource sets a string or removes a key. It knows nothing of an epoch's key, confirmations or a lack of memory.
//
//go:embed single.lua
var singleSource string

var singleScript = newScript(singleSource)

const (
	// singlePercentMax is the share of maxmemory up to which the estimate of the used memory suffices. Beyond it, each call asks the server.
	singlePercentMax = 80

	// absentCallsMin is the number of removals from which a further round trip pays.
	absentCallsMin = 20
)

// shorten makes those calls use singleSource that can.
func (p *part) shorten(calls []*call, writes []Guarded, own share, guards string) {
	if p.layout.owner == nil || p.target.config.Confirm.wanted() {
		return
	}

	for _, c := range calls {
		if c.keys == 1 {
			c.short = shortCommand(c.values, &writes[own.index(c.first)], guards)
		}
	}
}

// shortCommand returns the call of singleSource for a write, or nil if it cannot do that write.
func shortCommand(header []any, guarded *Guarded, guards string) []any {
	write := &guarded.Write
	var op, detail, last any
	switch {
	case write.Op == mapping.OpDel:
		op, detail, last = "del", &write.Only, header[argGuardRule]
	case write.Op == mapping.OpSet && guards == guardAll:
		op, detail, last = scriptOp(write), &write.TTLMillis, write.Value
	default:
		return nil
	}

	return []any{"evalsha", &singleScript.sha, 2, &write.Key, &write.Guard, header[argBegin], header[argDeadline], header[argNotBefore],
		header[argGuardTTL], header[argWriter], &guarded.Token, op, detail, last, &guarded.Sole}
}

// settleAbsent gives an outcome to the removals for which neither a key nor a guard exists, as for most delayed invalidations. The
// script would change nothing for them, and EXISTS costs a tenth of it. After any error, the script decides.
func (p *part) settleAbsent(ctx context.Context, calls []*call, writes []Guarded, guards string) {
	leavesNoGuard := guards != guardAll && !slices.ContainsFunc(writes, func(w Guarded) bool { return w.Write.Op != mapping.OpDel })
	isWorthIt := p.layout.owner != nil && len(calls) >= absentCallsMin && !p.target.exists.recent()
	if !isWorthIt || !leavesNoGuard || p.over != nil || p.target.config.Confirm.wanted() || time.Since(p.began) > p.target.config.Deadline {
		return
	}

	pipe := p.conn.Pipeline()
	counts := make([]*redis.IntCmd, len(calls))
	for i, c := range calls {
		counts[i] = redis.NewIntCmd(ctx, append([]any{"exists"}, c.names...)...)
		_ = pipe.Process(ctx, counts[i]) // only queues the command
	}
	_, err := pipe.Exec(ctx)
	p.target.exists.note(ctx, err)
	if err != nil {
		return
	}

	for i, c := range calls {
		if counts[i].Val() == 0 {
			c.settle(OutcomeApplied)
		}
	}
}

package fsm

import (
	"strings"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// The state stores causes as English sentences, because earlier releases show and compare them as they are. This file is the only one that
// knows those sentences. They are part of the stored format, and must never change. To reword a cause, change package explain.

var storedCauses = [...]struct {
	code CauseCode
	text Cause // a detail follows it if it ends with a space
}{
	{CauseFlushed, "Redis was flushed, or has evicted keys"},
	{CauseOutOfMemory, "Redis has used 90 % of its maxmemory, so the keys of some rows were not added"},
	{CauseMemoryFreed, "Redis has room again for the keys that were left out"},
	{CauseSpotted, "a spot check has found keys that differ from the table"},
	{CauseOrphansLeft, "keys of deleted rows are left in Redis"},
	{CauseWrongTriggers, "its triggers were not in their place for a time"},
	{CauseOutboxMissing, "changes may have been lost with the outbox table"},
	{CauseOutboxBack, "the outbox table was missing for a time"},
	{CauseShardFits, "a shard fits its mapping again, and was not compared meanwhile"},
	{CauseShardSpelling, "the application spells the name of a shard with capital letters, so those keys have missed its changes"},
	{CauseReactivated, "some of its keys were not invalidated after a migration"},
	{CauseFill, "the cache was added or changed"},
	{CauseInherited, "wrong keys were found before its mapping was changed, and were not repaired"},
	{CauseOtherShards, "its mapping now names other shards"},
	{CauseFanOutsRevised, "its mapping was changed before all children of a changed parent were delivered"},
	{CauseFanOutsFull, "more parents have changed than Quiesce can remember until it has looked up their children"},
	{CauseRepeatsFull, "more rows have changed than Quiesce can remember for their second removal"},
	{CauseDiscarded, "dead letters were discarded"},
	{CauseRemovalAbandoned, "a removal that did not finish may have deleted some of its keys"},
	{CauseRestored, "the cluster was restored to an earlier state"},
	{CauseOtherType, "a key of another type was not removed: "},
	{CauseTableChanged, "the table changed: "},
}

// Cause returns the stored form of a cause that has no detail.
func (code CauseCode) Cause() Cause {
	for _, stored := range &storedCauses {
		if stored.code == code {
			return stored.text
		}
	}
	return "" // a described cause has only its detail
}

// With returns the stored form of a cause with its detail, which is cut off if it is too long.
func (code CauseCode) With(detail string) Cause {
	return Cause(text.Clip(string(code.Cause())+detail, ErrorBytesMax))
}

// Code returns the kind of a cause, or "" if there is no cause.
func (c Cause) Code() CauseCode {
	if c == "" {
		return ""
	}

	for _, stored := range &storedCauses {
		hasDetail := strings.HasSuffix(string(stored.text), " ") && strings.HasPrefix(string(c), string(stored.text))
		if c == stored.text || hasDetail {
			return stored.code
		}
	}
	return CauseDescribed
}

// Detail returns what was passed to [CauseCode.With].
func (c Cause) Detail() string { return strings.TrimPrefix(string(c), string(c.Code().Cause())) }

// storedRemedies has what follows a [TableChange].
var storedRemedies = [...]string{
	RemedyConfirm: "; apply the mapping again if its readers can take that, or change the table back",
	RemedyRevise:  "; change the table back, or apply a mapping that fits it",
	RemedyRestore: " is gone, or the source's account may not see it; bring it back, or apply a mapping that names another table",
}

// Stored returns a change as [Misfit].Why and the detail of [CauseTableChanged] have it.
func (c TableChange) Stored() string { return c.What + storedRemedies[c.Remedy] }

// TableChangeOf reverses [TableChange.Stored]. The text may have been cut off, so any beginning of a remedy counts at its end.
func TableChangeOf(stored string) TableChange {
	for at := range len(stored) {
		what, end := stored[:at], stored[at:]
		switch {
		case strings.HasPrefix(storedRemedies[RemedyConfirm], end):
			return TableChange{What: what, Remedy: RemedyConfirm}
		case strings.HasPrefix(storedRemedies[RemedyRevise], end):
			return TableChange{What: what, Remedy: RemedyRevise}
		}

		// A column that is gone has the same words at first.
		namesTable := strings.HasPrefix(end, " is gone") && !strings.HasPrefix(what, "column ")
		if namesTable && strings.HasPrefix(storedRemedies[RemedyRestore], end) {
			return TableChange{What: what, Remedy: RemedyRestore}
		}
	}
	return TableChange{What: stored}
}

const storedRespelled = "after a migration, its keys have another form: "

// InactiveByRespelling returns [Mapping].Inactive after a migration that has given the keys of an adopted cache another form.
func InactiveByRespelling(detail string) string { return storedRespelled + detail }

// IsRespelled reports whether the keys of a cache have had another form since it was declared.
func (m Mapping) IsRespelled() bool { return strings.HasPrefix(m.Inactive, storedRespelled) }

// InactiveDetail describes the part of a cache that a migration has affected.
func (m Mapping) InactiveDetail() string { return strings.TrimPrefix(m.Inactive, storedRespelled) }

// FailureCode returns the code with which the reason of a failed reconciliation begins, such as table_changed, or "".
func (p Reconciliation) FailureCode() string {
	code, _, found := strings.Cut(p.Reason, ": ")
	if !found || p.State != ReconciliationFailed || strings.Trim(code, "abcdefghijklmnopqrstuvwxyz_") != "" {
		return ""
	}
	return code
}

// The reasons of a rollout and its targets that rules compare.
const (
	whyCanaryThrough = "the canary is through: resume to go on"
	whyLostAwaited   = "it is lost, and may still be running"
	whyLostReplaced  = "it was lost and is not missed, but may still be running"
	whyScaledAway    = "it has stopped, and the service needs no replacement"
	whyNotBack       = "the rollout has stopped it, and it has not come back"
)

// CrashCleanExit begins the crash that quiesce run reports when a command ends well without having been asked to, as a cron job does.
const CrashCleanExit = "exit code 0"

func (v *Instance) hasExitedCleanly() bool { return strings.HasPrefix(v.Crash, CrashCleanExit) }

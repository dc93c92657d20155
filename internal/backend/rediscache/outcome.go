package rediscache

import "fmt"

// Outcome is the result of one guarded write. The zero value is OutcomeUnknown, so that an answer that was never read
// does not settle an event.
type Outcome uint8

const (
	OutcomeUnknown               Outcome = iota
	OutcomeApplied                       // the data key has the written value
	OutcomeSuperseded                    // the guard has this token or a newer one: nothing needs to be written
	OutcomeTooLate                       // after the deadline, or the server's clock was set back: start again with fewer keys
	OutcomeBeganBeforeInvalidate         // the key was invalidated after Begin: start again at once
	OutcomeWrongType                     // data key or guard has an unexpected type; nothing was changed
	OutcomeUnconfirmed                   // written or superseded, but not confirmed by enough servers in time: start again
	OutcomeForeignGuard                  // the guard has a newer token that may be another cluster's: start again when it has expired
	OutcomeEpochOver                     // another epoch has begun since Begin: start again at once
	OutcomeNoRoom                        // the server has no memory for the value, and the key does not exist or was removed
	OutcomeOtherType                     // a removal was applied, but has left a key alone that is not of the named type
	OutcomeShared                        // the hash has fields of other programs; nothing was changed
)

// scriptOutcomes maps the results of the apply script.
var scriptOutcomes = map[int64]Outcome{
	2:  OutcomeOtherType,
	1:  OutcomeApplied,
	0:  OutcomeSuperseded,
	-2: OutcomeTooLate,
	-3: OutcomeBeganBeforeInvalidate,
	-4: OutcomeWrongType,
	-5: OutcomeForeignGuard,
	-6: OutcomeEpochOver,
	-7: OutcomeNoRoom,
	-8: OutcomeShared,
}

var outcomeNames = [...]string{
	OutcomeUnknown:               "unknown",
	OutcomeApplied:               "applied",
	OutcomeSuperseded:            "superseded",
	OutcomeTooLate:               "too_late",
	OutcomeBeganBeforeInvalidate: "began_before_invalidate",
	OutcomeWrongType:             "wrong_type",
	OutcomeUnconfirmed:           "unconfirmed",
	OutcomeForeignGuard:          "foreign_guard",
	OutcomeEpochOver:             "epoch_over",
	OutcomeNoRoom:                "no_room",
	OutcomeOtherType:             "other_type",
	OutcomeShared:                "shared",
}

// Settled reports whether the event needs no further delivery.
func (o Outcome) Settled() bool {
	return o == OutcomeApplied || o == OutcomeSuperseded || o == OutcomeOtherType
}

func (o Outcome) String() string {
	if int(o) < len(outcomeNames) {
		return outcomeNames[o]
	}
	return fmt.Sprintf("Outcome(%d)", uint8(o))
}

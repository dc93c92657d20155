package fsm

import "github.com/quiescehq/quiesce/internal/feature"

// extended is a command with fields that were added since the present logVersion began. Such a field is left out of the
// encoding while it is zero, and the command then does what it did without the field.
type extended interface {
	// level returns the level that a node needs to read the fields that are set.
	level() int
}

// reducible is an extended command that is still of use without some of its added fields. A field that a user has asked
// for is never left out: its command is refused until all nodes have the level, and then ends the way back from an upgrade.
type reducible interface {
	extended
	// reduced returns the command without the optional fields above a level. It must not change the receiver's slices.
	reduced(level int) Command
}

// Level returns the level that a node needs to read the op.
func (o Op) Level() int {
	level := max(levels[o.Command.kind()], levelIf(o.By.Shares, feature.Level1))
	if c, ok := o.Command.(extended); ok {
		level = max(level, c.level())
	}
	return level
}

// For returns the op without the optional fields that a node of the given level does not know. The result may still
// need a higher level.
func (o Op) For(level int) Op {
	o.By.Shares = o.By.Shares && level >= feature.Level1
	if c, ok := o.Command.(reducible); ok && c.level() > level {
		o.Command = c.reduced(level)
	}
	return o
}

// levelIf returns the level of a field if it is set, and 0 otherwise.
func levelIf(set bool, level int) int {
	if set {
		return level
	}
	return 0
}

package fsm

import "slices"

const (
	// Level rises when a build adds something to the log without changing logVersion: kinds, fields of commands, or fields of rows.
	// A node stops at what it does not know, so the leader logs an op only when the cluster uses the level of that op, which takes
	// an operator's decision (see internal/cluster/replica/level.go). What happens in the background must also work without it.
	Level = 14

	// LevelMin is the level of the last release. A leader raises an older cluster to it before it logs anything else, so only what
	// is newer needs the methods below. Replaying a log needs no level, because apply looks only at the fields of a command.
	LevelMin = 13
)

// extended is a command that is newer than LevelMin, or has such fields. A field is left out of the encoding while it is zero,
// and the command then does what it did without the field.
type extended interface {
	// level returns the level that a node needs to read the fields that are set, or 0 if LevelMin is enough.
	level() int
}

// reducible is an extended command that is still of use without some of its added fields. A field that a user has asked
// for is never left out: its command is refused until all nodes have the level, and then ends the way back from an upgrade.
type reducible interface {
	extended
	// reduced returns the command without its optional fields above LevelMin. It must not change what the receiver points to.
	reduced() Command
}

// Level returns the level that a node needs to read the op, or 0 if every cluster can log it.
func (o Op) Level() int {
	if c, ok := o.Command.(extended); ok {
		return c.level()
	}
	return 0
}

// For returns the op without the optional fields that a node of the given level does not know. The result may still
// need a higher level.
func (o Op) For(level int) Op {
	if c, ok := o.Command.(reducible); ok && c.level() > level {
		o.Command = c.reduced()
	}
	return o
}

// levelIf returns Level for a new field that is set, and 0 otherwise.
func levelIf(isSet bool) int {
	if isSet {
		return Level
	}
	return 0
}

func (c PutCache) level() int { return c.Mapping.level() }

func (c PutCache) reduced() Command {
	c.Mapping = c.Mapping.withoutNewFields()
	return c
}

func (c PutMapping) level() int { return levelIf(c.MinLevel > LevelMin || c.Succession.hasNewFields()) }

func (c PutMapping) reduced() Command { return c.withoutNewFields() }

func (by *Succession) hasNewFields() bool {
	if by == nil {
		return false
	}
	hasTemplates := by.Residue != nil && len(by.Residue.Templates) > 0
	return hasTemplates || len(by.Displaces) > 0 || (by.Cleanup != nil && by.Cleanup.IsRecorded)
}

func (c PutMapping) withoutNewFields() PutMapping {
	if !c.Succession.hasNewFields() {
		return c
	}

	by := *c.Succession
	by.Residue, by.Displaces = by.Residue.WithTemplates(nil), nil
	if by.Cleanup != nil { // it then stays planned, because it is refused
		by.Cleanup = new(*by.Cleanup)
		by.Cleanup.IsRecorded = false
	}
	c.Succession = &by
	return c
}

func (c NewCleanup) level() int { return levelIf(c.IsRecorded) }

func (c BeginRemoval) level() int {
	return levelIf(c.Keys.IsRecorded || slices.ContainsFunc(c.Former, func(former NewCleanup) bool { return former.IsRecorded }))
}

func (StopKeeping) level() int { return Level }

func (DropValues) level() int { return Level }

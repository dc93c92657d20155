package rediscache

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// call is one call of a script for some keys, in a cluster all of one slot. If possible, its arguments are pointers to
// the caller's values, because each value in an interface is an allocation, and a thousand keys have eight thousand
// arguments.
type call struct {
	first    int // index in the server's share
	keys     int
	names    []any  // KEYS: data, guard, data, guard, …
	epochKey string // the last of KEYS, or ""
	values   []any  // ARGV
	short    []any  // the whole command, if it uses singleSource
	bytes    int
	outcomes []Outcome // filled when the reply is read
	reply    *redis.Cmd
}

func (c *call) full(more, bytesMax int) bool {
	return c.keys == scriptKeysMax || c.keys > 0 && c.bytes+more > bytesMax
}

func (p *part) applyCalls(writes []Guarded, own share, guards string) []*call {
	form := formOf(writes)
	header := p.applyHeader(form, guards)
	switch form {
	case formPlain:
		header = append(header, &writes[0].Token, scriptOp(&writes[0].Write))
	case formRemoval:
		header = append(header, &writes[0].Token, writes[0].Write.Only)
	}
	var calls []*call
	var current *call
	for i := range own.n {
		guarded := &writes[own.index(i)]
		size := writeBytes(&guarded.Write)
		if current == nil || current.full(size, p.memory.callBytes()) || own.splits(i) {
			current = newCall(i, own.callKeys(i), header)
			current.epochKey = p.epoch.key
			calls = append(calls, current)
		}
		current.add(guarded, size, form)
	}
	return calls
}

// The forms of a call: see ApplySource.
const (
	formGuarded = ""
	formSole    = "sole"
	formPlain   = "plain"
	formRemoval = "removal"
)

func formOf(writes []Guarded) string {
	if len(writes) == 0 || !writes[0].Sole {
		return formGuarded
	}
	first := &writes[0].Write
	for i := range writes {
		w := &writes[i].Write
		likeFirst := writes[i].Token == writes[0].Token && w.Op == first.Op && w.Replace == first.Replace && w.Only == first.Only
		if w.TTLMillis != 0 || !likeFirst {
			return formSole
		}
	}
	switch first.Op {
	case mapping.OpSet:
		return formPlain
	case mapping.OpDel:
		return formRemoval
	}
	return formSole
}

func scriptOp(write *mapping.Write) any {
	if write.Replace {
		return scriptReplaceArgs[write.Op]
	}
	return scriptOpArgs[write.Op]
}

// newCall returns a call with room for a number of keys, each with a string as its value.
func newCall(first, keys int, header []any) *call {
	return &call{first: first, names: make([]any, 0, 2*keys), values: append(make([]any, 0, len(header)+valuesOfString*keys), header...)}
}

// valuesOfString is the number of the script's arguments for a string: token, op, TTL, numbers of values and of removed
// fields, and the value.
const valuesOfString = 6

func (p *part) applyHeader(form, guards string) []any {
	begin, config := p.beginMillis, &p.target.config
	touch := 0
	if config.Confirm.wanted() {
		touch = 1
	}
	readAt := begin
	if p.backdated > 0 {
		readAt = 0 // before every invalidate that a guard remembers, because the server's time of the read is unknown
	}
	return []any{
		argBegin:     readAt,
		argDeadline:  begin + (config.Deadline - p.backdated).Milliseconds(),
		argNotBefore: begin + (time.Since(p.began) - clockSlack).Milliseconds(),
		argGuardTTL:  config.GuardTTL.Milliseconds(),
		argTouch:     touch,
		argWriter:    p.target.writerName(),
		argEpoch:     p.epoch.id,
		argLastToken: p.epoch.lastToken,
		argForm:      form,
		argGuardRule: guards,
		argMemory:    p.memory.argument(),
	}
}

func (p *part) invalidateCalls(pairs []KeyPair, own share) []*call {
	var calls []*call
	var current *call
	for i := range own.n {
		if current == nil || current.full(0, scriptBytesMax) || own.splits(i) {
			current = newCall(i, own.callKeys(i), []any{p.target.config.GuardTTL.Milliseconds()})
			calls = append(calls, current)
		}
		pair := &pairs[own.index(i)]
		current.keys++
		current.names = append(current.names, &pair.Key, &pair.Guard)
		current.values = append(current.values, pair.Only, pair.Whole, len(pair.Fields))
		for _, field := range pair.Fields {
			current.values = append(current.values, field.Name)
		}
	}
	return calls
}

func (c *call) add(guarded *Guarded, size int, form string) {
	write := &guarded.Write
	c.keys++
	c.bytes += size
	c.names = append(c.names, &write.Key, &write.Guard)
	switch form {
	case formPlain:
		c.values = append(c.values, write.Value)
		return
	case formRemoval:
		return
	}
	op := scriptOp(write)
	switch write.Op {
	case mapping.OpSet, mapping.OpSetIfPresent:
		c.values = append(c.values, &guarded.Token, op, &write.TTLMillis, 1, 0, write.Value)
	case mapping.OpHash, mapping.OpHashIfPresent:
		c.addHash(&guarded.Token, op, write)
	case mapping.OpMembers, mapping.OpScoredMembers:
		c.addMembers(&guarded.Token, op, write)
	case mapping.OpDelFields, mapping.OpDelUnshared:
		c.values = append(c.values, &guarded.Token, op, 0, 0, len(write.Fields))
		for i := range write.Fields {
			c.values = append(c.values, &write.Fields[i].Name)
		}
	default:
		if write.Only != "" {
			c.values = append(c.values, &guarded.Token, op, 0, 1, 0, write.Only)
			return
		}
		c.values = append(c.values, &guarded.Token, op, 0, 0, 0)
	}
}

func (c *call) addHash(token *uint64, op any, write *mapping.Write) {
	nulls := 0
	for i := range write.Fields {
		if write.Fields[i].Null {
			nulls++
		}
	}
	c.values = append(c.values, token, op, &write.TTLMillis, 2*(len(write.Fields)-nulls), nulls)
	for i := range write.Fields {
		if field := &write.Fields[i]; !field.Null {
			c.values = append(c.values, &field.Name, field.Value)
		}
	}
	for i := range write.Fields {
		if field := &write.Fields[i]; field.Null {
			c.values = append(c.values, &field.Name)
		}
	}
}

func writeBytes(write *mapping.Write) int {
	size := len(write.Key) + len(write.Guard) + len(write.Value)
	for i := range write.Fields {
		size += len(write.Fields[i].Name) + len(write.Fields[i].Value)
	}
	return size
}

func (c *call) command(s script) []any {
	if c.short != nil {
		return c.short
	}
	args := make([]any, 3, 4+len(c.names)+len(c.values))
	args = append(args, c.names...)
	if c.epochKey != "" {
		args = append(args, c.epochKey)
	}
	args[0], args[1], args[2] = "evalsha", s.sha, len(args)-3
	return append(args, c.values...)
}

// read reads the reply before the error, because after a broken connection the client also sets the error on replies
// that it has read. It ignores a list that was read only partially.
func (c *call) read(ctx context.Context) error {
	codes, _ := c.reply.Val().([]any)
	if forAll, is := c.reply.Val().(int64); is {
		if outcome, known := scriptOutcomes[forAll]; known {
			c.settle(outcome)
			return nil
		}
	}
	if len(codes) != c.keys {
		if err := c.reply.Err(); err != nil {
			return classify(ctx, err)
		}
		return fmt.Errorf("%w: %d outcomes for %d keys", ErrUnexpected, len(codes), c.keys)
	}
	outcomes := make([]Outcome, c.keys)
	for i, code := range codes {
		number, isNumber := code.(int64)
		outcome, known := scriptOutcomes[number]
		if !isNumber || !known {
			return fmt.Errorf("%w: the script returned %v", ErrUnexpected, code)
		}
		outcomes[i] = outcome
	}
	c.outcomes = outcomes
	return nil
}

func (c *call) settle(forAll Outcome) { c.outcomes = slices.Repeat([]Outcome{forAll}, c.keys) }

func unanswered(calls []*call) []*call {
	left := make([]*call, 0, len(calls))
	for _, call := range calls {
		if call.outcomes == nil {
			left = append(left, call)
		}
	}
	return left
}

package rediscache

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
)

var errClosed = fmt.Errorf("%w: it was closed", ErrBatchOver)

// part is one server's part of a Batch: its connection and its clock.
type part struct {
	target *redisTarget
	layout *layout
	node   *node
	conn   *redis.Conn

	lastToken   uint64 // see Target.BeginInEpoch; 0 after Begin
	epoch       epoch
	memory      memory
	settledSole bool // its last call has settled writes that were all Sole

	endedAtBegin int64 // the ended bytes of the node's growth, before memory was read

	beginMillis int64         // the server's clock at Begin
	began       time.Time     // our clock, not before the server's time
	backdated   time.Duration // how much earlier than began its rows were read: see Batch.Backdate
	over        error         // why no more may be sent
}

func (t *redisTarget) newPart(l *layout, at int) *part {
	return &part{target: t, layout: l, node: l.nodes[at], conn: l.nodes[at].client.Conn()}
}

// start reads the server's clock, and checks that it is the primary. It asks on this connection, because the layout may
// be out of date.
func (p *part) start(ctx context.Context) error {
	err := p.introduce(ctx)
	if err == nil {
		return nil
	}
	p.target.fleet.recheck(p.layout)
	err = fmt.Errorf("redis target %q: begin: %w", p.target.config.Name, err)
	p.over = fmt.Errorf("%w: %w", ErrBatchOver, err)
	return err
}

func (p *part) introduce(ctx context.Context) error {
	pipe := p.conn.Pipeline()
	sections := []string{"replication", "persistence"}
	if p.target.config.Confirm.AOF {
		sections = append(sections, "server")
	}
	if !p.target.MayEvict() {
		sections = append(sections, "memory")
	}
	p.endedAtBegin = p.node.growth.ended.Load()
	portrait, question := pipeSections(ctx, pipe, sections...), p.askEpoch(ctx, pipe)
	_, _ = pipe.Exec(ctx) // each error is also on a reply
	if err := portrait.err(); err != nil {
		return classify(ctx, err)
	}
	p.began = time.Now()
	p.beginMillis = portrait.clock.Val().UnixMilli()
	server := portrait.server(p.node.addr)
	p.memory = memory{used: server.UsedMemory, limit: server.MaxMemory}
	switch {
	case server.Role != RolePrimary:
		p.target.fleet.deposed(p.layout)
		return fmt.Errorf("%w: its role is %q", ErrNotPrimary, server.Role)
	case server.Loading:
		return fmt.Errorf("%w: it is loading its data", ErrSnooze)
	}
	if err := p.target.config.Confirm.possible(server); err != nil || question == nil {
		return err
	}
	return p.enterEpoch(ctx, question)
}

func (p *part) close() {
	if p.over == nil {
		p.over = errClosed
	}
	if p.conn != nil {
		_ = p.conn.Close() // it fails only if the connection was already closed
	}
}

// eval sends all calls in one pipeline and reads their replies. If the server did not have the script, it loads the
// script and repeats these calls once on the same connection. If the script is missing again, the error is ErrSnooze.
func (p *part) eval(ctx context.Context, what string, s script, calls []*call) error {
	if p.over != nil {
		return p.over
	}
	if len(calls) == 0 {
		return nil
	}
	if s == p.target.apply {
		bytes := p.estimateMemory(calls)
		defer p.node.growth.ended.Add(bytes)
	}
	err := p.send(ctx, s, calls, false)
	if errors.Is(err, errNoScript) {
		err = p.send(ctx, s, unanswered(calls), true)
	}
	if errors.Is(err, ErrOutOfMemory) && s == p.target.apply {
		err = p.send(ctx, s, forFullServer(unanswered(calls)), true)
	}
	if errors.Is(err, errNoScript) {
		err = fmt.Errorf("%w: %w", ErrSnooze, err)
	}
	if redis.HasErrorPrefix(err, "CROSSSLOT") {
		err = p.target.config.explain(err)
	}
	if err != nil {
		p.target.epochs.end(p.epoch.id)
		p.target.fleet.recheck(p.layout)
		p.over = fmt.Errorf("redis target %q: %s: %w: %w", p.target.config.Name, what, ErrBatchOver, err)
		return p.over
	}
	return nil
}

// send sends the calls and reads every reply that arrives. It returns errNoScript only if there was no worse error, so
// that eval repeats calls only on a working connection.
func (p *part) send(ctx context.Context, s script, calls []*call, load bool) error {
	if err := ctx.Err(); err != nil {
		return err // the client only checks the context's deadline
	}
	pipe := p.conn.Pipeline()
	var loaded *redis.StringCmd
	if load {
		loaded = pipe.ScriptLoad(ctx, s.source)
	}
	if load && p.layout.owner != nil {
		pipe.ScriptLoad(ctx, singleScript.source)
	}
	for _, call := range calls {
		call.reply = redis.NewCmd(ctx, call.command(s)...)
		_ = pipe.Process(ctx, call.reply) // only queues the command
	}
	confirmation := queueConfirmation(ctx, p.target.config.Confirm, pipe)
	_, _ = pipe.Exec(ctx) // each error is also on a reply
	var worst error
	for _, call := range calls {
		if err := call.read(ctx); err != nil && (worst == nil || errors.Is(worst, errNoScript)) {
			worst = err
		}
	}
	if err := checkConfirmation(ctx, p.target.config.Confirm, confirmation, calls); err != nil && (worst == nil || errors.Is(worst, errNoScript)) {
		worst = err
	}
	if loaded != nil && loaded.Err() != nil && errors.Is(worst, errNoScript) {
		return classify(ctx, loaded.Err()) // why loading the script failed
	}
	return worst
}

package client

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/internal/mysqlerr"
)

var (
	// ErrPreparedLost means that the cluster has given up waiting for the transaction, because its time had passed
	// before its fence was written. Roll back, and start again with another Prepare.
	ErrPreparedLost = errors.New("client: Quiesce gave up waiting for this transaction")
	// ErrCommitUnknown means that a commit was not confirmed: the transaction was applied completely or not at all. In
	// both cases the cache is updated to what the table holds.
	ErrCommitUnknown = errors.New("client: the commit was not confirmed")
)

const (
	// endFor is how long the outcome of a transaction is reported. If the report fails, the cluster learns the outcome
	// from the fence.
	endFor = 3 * time.Second
	// endForMin is the same for a caller whose deadline is near or has passed.
	endForMin = 100 * time.Millisecond
)

var fenceTable = regexp.MustCompile(`^[a-z_][a-z0-9_]{0,63}$`)

// Prepared are events that were announced before their transaction began. Even if the process dies, the cluster
// delivers them after the end of the transaction. It learns of that from Submit or from the fence.
type Prepared struct {
	client *Client
	id     string
	fence  api.Fence
}

// PrepareTTL sets how long a transaction may take before the cluster checks it: 30 s by default, between 1 s and an
// hour. If the transaction is still open then, the cluster waits for it. If it has not written its fence yet, it can no
// longer commit.
func PrepareTTL(d time.Duration) TxOption { return func(t *txOptions) { t.prepareTTL = d } }

// Prepare announces the events of a transaction that is about to begin. All must be of one source. Execute Fence as the
// first statement of the transaction. After the transaction call Submit, or Cancel if it was rolled back. [App.InTx]
// does all of that.
func (a *App) Prepare(ctx context.Context, changes []Change, opts ...TxOption) (*Prepared, error) {
	return a.client.prepare(ctx, a.member.registered(), changes, opts)
}

// Prepare announces the events of a transaction that is about to begin. See [App.Prepare].
func (c *Client) Prepare(ctx context.Context, changes []Change, opts ...TxOption) (*Prepared, error) {
	return c.prepare(ctx, "", changes, opts)
}

func (c *Client) prepare(ctx context.Context, instance string, changes []Change, opts []TxOption) (*Prepared, error) {
	var o txOptions
	for _, opt := range opts {
		opt(&o)
	}
	rows, err := dirtyRows(changes)
	if err == nil && len(rows) > api.EventsMax {
		err = fmt.Errorf("%w: %d events in a transaction, and at most %d", ErrChange, len(rows), api.EventsMax)
	}
	if err != nil {
		return nil, err
	}
	var answer api.Prepared
	request := api.PrepareEvents{Events: eventsOf(rows), TTLMs: millis(o.prepareTTL), Instance: instance}
	if err := c.doUnlessAway(ctx, post("/v1/outbox/prepare", request, &answer)); err != nil {
		return nil, fmt.Errorf("prepare %d events: %w", len(rows), err)
	}
	if !fenceTable.MatchString(answer.Fence.Table) || answer.ID == "" || answer.Fence.ID == "" {
		return nil, fmt.Errorf("client: the answer to a prepare names no fence: %+v", answer)
	}
	return &Prepared{client: c, id: answer.ID, fence: answer.Fence}, nil
}

// ID returns the cluster's id of these events.
func (p *Prepared) ID() string { return p.id }

// Source returns the source in which the transaction must run.
func (p *Prepared) Source() string { return p.fence.Source }

// Fence executes the first statement of the transaction. After any error, such as ErrPreparedLost, roll back.
func (p *Prepared) Fence(ctx context.Context, tx Execer) error {
	if err := checkTransaction(ctx, tx); err != nil {
		return fmt.Errorf("fence %s: %w; pass the transaction, or call InTx", p.id, err)
	}
	_, err := tx.ExecContext(ctx, "INSERT INTO "+p.fence.Table+" (id) VALUES (?)", p.fence.ID)
	switch {
	case err == nil:
		return nil
	case mysqlerr.Number(err) == mysqlerr.Duplicate:
		return fmt.Errorf("%w: %s: %w", ErrPreparedLost, p.id, err)
	}
	return fmt.Errorf("fence %s: %w", p.id, withSetup(err))
}

// Submit reports that the transaction was committed. It always succeeds if the cluster can be reached. If it returns no
// tokens, the cluster already knew.
func (p *Prepared) Submit(ctx context.Context) ([]EventToken, error) { return p.end(ctx, "submit") }

// Cancel reports that the transaction was rolled back or never begun. Call it only if the transaction cannot commit any
// more.
func (p *Prepared) Cancel(ctx context.Context) error {
	_, err := p.end(ctx, "cancel")
	return err
}

func (p *Prepared) end(ctx context.Context, how string) ([]EventToken, error) {
	var answer api.PreparedEnd
	if err := p.client.doUnlessAway(ctx, post("/v1/outbox/prepared/"+p.id+"/"+how, nil, &answer)); err != nil {
		return nil, fmt.Errorf("%s %s: %w", how, p.id, err)
	}
	return answer.Events, nil
}

// registered returns the id of the instance, or "" if it is not registered.
func (m *member) registered() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.lease == nil || m.fenced {
		return ""
	}
	return m.id
}

// notThere reports whether the error means that the cluster does not know the instance. The request is then sent
// without it.
func notThere(err error) bool {
	refused := (*Error)(nil)
	return errors.As(err, &refused) && (refused.Code == api.CodeInstanceNotFound || refused.Code == api.CodeInstanceState)
}

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
)

func (c *cli) lockCommand() *cobra.Command {
	return group("lock", "Run commands under locks, and manage locks",
		c.lockRun(), c.lockLs(), c.lockShow(), c.lockRelease(), c.lockRevoke(), c.lockHandOff(), c.lockCancel(), c.lockDeadlocks())
}

func (c *cli) lockLs() *cobra.Command {
	return ls(c, listing{use: "ls [PREFIX]", short: "List locks that are held or waited for", path: "/v1/locks", args: cobra.MaximumNArgs(1),
		query: func(args []string) url.Values { return filter("prefix", strings.Join(args, "")) }},
		func(l *api.Locks) (*api.Page, *[]api.Lock) { return &l.Page, &l.Locks },
		func(w io.Writer, locks []api.Lock) { lockTable(locks).write(w) })
}

func lockTable(locks []api.Lock) *table {
	t := &table{head: []string{"NAME", "MODE", "HOLDER", "HELD", "LEASE", "WAITING", "VALUE", "TOKEN"}}
	for _, l := range locks {
		holder, token, held, lease, value := "", "", "", "", ""
		if len(l.Holders) > 0 {
			first := l.Holders[0]
			holder, token, held, lease = who(first.SessionName, first.Session, first.Owner), number(first.Token),
				span(first.HeldMs), spanIf(first.LeaseRemainingMs)
			value = first.Value
			if more := l.HoldersTotal - 1; more > 0 {
				holder += fmt.Sprintf(" +%d", more)
			}
		} else if l.HeldOn {
			holder = "held on for " + span(l.DelayRemainingMs)
		} else if l.DelayRemainingMs > 0 {
			holder = "delayed for " + span(l.DelayRemainingMs)
		}
		t.add(nameText(l.Name), modeOf(l), holder, held, lease, number(l.Waiting), value, token)
	}
	return t
}

func modeOf(l api.Lock) string {
	if l.Mode == api.ModePermits {
		return fmt.Sprintf("permits %d/%d", l.InUse, l.Limit)
	}
	return l.Mode
}

// who returns how an owner is called in the output: by the name of its session, if it has one.
func who(name, session, owner string) string {
	name = cmp.Or(name, session)
	if owner == "" {
		return name
	}
	return fmt.Sprintf("%s (%s)", name, owner)
}

func (c *cli) lockShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show who holds a lock and who waits for it",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			lock, err := c.findLock(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return c.show(lock, func(w io.Writer) { writeLock(w, lock) })
		},
	}
}

// findLock returns a lock. If the cluster does not have the name, it returns a free lock, because the cluster does not
// store those.
func (c *cli) findLock(ctx context.Context, name string) (api.Lock, error) {
	var page api.Locks
	if err := c.call(ctx, http.MethodGet, "/v1/locks?name="+url.QueryEscape(name), nil, &page); err != nil {
		return api.Lock{}, err
	}
	for _, l := range page.Locks {
		if l.Name == name {
			return l, nil
		}
	}
	return api.Lock{Name: name}, nil
}

// sessionNames returns the names of the sessions that hold a lock or wait for it. Without an answer from the cluster it
// is empty, and ids are printed instead.
func (c *cli) sessionNames(ctx context.Context, lock string) map[string]string {
	names := map[string]string{}
	found, _ := c.findLock(ctx, lock) // the command that follows reports the error
	for _, h := range found.Holders {
		names[h.Session] = h.SessionName
	}
	for _, q := range found.Queue {
		names[q.Session] = q.SessionName
	}
	return names
}

func writeLock(w io.Writer, l api.Lock) {
	about := &table{}
	about.add("lock", nameText(l.Name))
	about.add("mode", modeOf(l))
	about.add("holders", number(l.HoldersTotal))
	about.add("waiting", number(l.Waiting))
	if l.HeldOn {
		about.add("delay", span(l.DelayRemainingMs)+" more: the rest of --hold-at-least")
	} else if l.DelayRemainingMs > 0 {
		about.add("delay", span(l.DelayRemainingMs)+" more: a holder was lost")
	}
	about.write(w)
	if len(l.Holders) > 0 {
		fmt.Fprintln(w)
		holderTable(l).write(w)
	}
	if len(l.Queue) > 0 {
		fmt.Fprintln(w)
		queueTable(l).write(w)
	}
	if cut := l.HoldersTotal - len(l.Holders) + l.Waiting - len(l.Queue); cut > 0 {
		fmt.Fprintf(w, "\n%d more holders and waiters are not shown\n", cut)
	}
}

func holderTable(l api.Lock) *table {
	t := &table{head: []string{"HOLDER", "HELD", "LEASE", "VALUE", "REMARKS", "TOKEN", "SESSION"}}
	for _, h := range l.Holders {
		var remarks []string
		if h.Permits > 0 {
			remarks = append(remarks, fmt.Sprintf("permits: %d", h.Permits))
		}
		if h.Count > 1 {
			remarks = append(remarks, fmt.Sprintf("%d times", h.Count))
		}
		if h.Unclaimed {
			remarks = append(remarks, "not claimed yet")
		}
		if h.Unconfirmed {
			remarks = append(remarks, "not confirmed yet")
		}
		if h.RevokedInMs > 0 {
			remarks = append(remarks, strings.TrimSuffix(fmt.Sprintf("revoked in %s: %s", span(h.RevokedInMs), h.RevokeReason), ": "))
		}
		t.add(who(h.SessionName, h.Session, h.Owner), span(h.HeldMs), spanIf(h.LeaseRemainingMs), h.Value,
			strings.Join(remarks, ", "), number(h.Token), h.Session)
	}
	return t
}

func queueTable(l api.Lock) *table {
	t := &table{head: []string{"WAITER", "MODE", "GIVES UP IN", "ALSO WAITS FOR", "TICKET", "SESSION"}}
	for i, q := range l.Queue {
		mode := q.Mode
		if q.Permits > 0 {
			mode = fmt.Sprintf("%s %d", q.Mode, q.Permits)
		}
		var others []string
		for _, name := range q.Names {
			if name != l.Name {
				others = append(others, name)
			}
		}
		t.add(fmt.Sprintf("%d. %s", i+1, who(q.SessionName, q.Session, q.Owner)), mode, span(q.RemainingMs),
			strings.Join(others, ", "), number(q.Ticket), q.Session)
	}
	return t
}

// act has the flags of all commands with which an operator changes something.
type act struct {
	reason string
	by     string
}

func (a *act) flags(cmd *cobra.Command, c *cli) {
	cmd.Flags().StringVar(&a.reason, "reason", "", "reason to record in the audit log and to show to those who lose the lock")
	cmd.Flags().StringVar(&a.by, "by", c.operator(), "operator's name to record in the audit log")
}

func (a *act) check(doing string) error {
	if a.reason == "" {
		return usage("%s needs a --reason, for the audit log", doing)
	}
	return nil
}

// operator returns the name of the present user, for the audit log. It is not verified.
func (c *cli) operator() string {
	host, err := os.Hostname()
	if err != nil {
		return c.getenv("USER")
	}
	if user := c.getenv("USER"); user != "" {
		return user + "@" + host
	}
	return host
}

func (c *cli) lockRelease() *cobra.Command {
	var a act
	var force bool
	var token uint64
	cmd := &cobra.Command{
		Use:   "release NAME --force --reason TEXT",
		Short: "Take a lock from its holders at once, even if they are still running",
		Long: `Take a lock from its holders at once. The first waiter gets it immediately.
Without --token, this also ends the delay after a restore or a lost holder, and the rest of --hold-at-least.

This does not stop the old holder, which hears of it only with its next keepalive. Only resources that check
fencing tokens are safe from its writes. Prefer "quiesce lock revoke", which asks the holder first.`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !force {
				return advise(usage("the holder may still be working"),
					"ask it for the lock with quiesce lock revoke %s, or take the lock at once with --force", argument(args[0]))
			}
			if err := a.check("--force"); err != nil {
				return err
			}
			names := c.sessionNames(cmd.Context(), args[0])
			var taken api.Taken
			err := c.post(cmd.Context(), "/v1/locks/force-release",
				api.ForceReleaseLock{Name: args[0], Token: token, Reason: a.reason, By: a.by}, &taken)
			if err != nil {
				return whyNotHeld(args[0], err)
			}
			return c.show(taken, func(w io.Writer) { writeTaken(w, taken, names, "taken from") })
		},
	}
	a.flags(cmd, c)
	cmd.Flags().BoolVar(&force, "force", false, "take the lock even though its holder may still be running")
	cmd.Flags().Uint64Var(&token, "token", 0, "take the lock only from the holder with this fencing token")
	return cmd
}

func (c *cli) lockRevoke() *cobra.Command {
	var a act
	var within time.Duration
	var token uint64
	cmd := &cobra.Command{
		Use:   "revoke NAME --reason TEXT",
		Short: "Ask the holders to release a lock, and take it after --within",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.check("a revocation"); err != nil {
				return err
			}
			if cmd.Flags().Changed("within") && within < time.Millisecond {
				return advise(usage("--within must be longer than 0"),
					"quiesce lock release --force %s takes the lock at once", argument(args[0]))
			}
			names := c.sessionNames(cmd.Context(), args[0])
			ask := api.RevokeLock{Name: args[0], Token: token, WithinMs: millis(within), Reason: a.reason, By: a.by}
			var taken api.Taken
			if err := c.post(cmd.Context(), "/v1/locks/revoke", ask, &taken); err != nil {
				return whyNotHeld(args[0], err)
			}

			if taken.Warning != "" {
				c.say("warning: " + taken.Warning)
			}
			if within == 0 {
				within = (time.Duration(taken.TakenInMs) * time.Millisecond).Round(time.Second)
			}
			return c.show(taken, func(w io.Writer) {
				writeTaken(w, taken, names, "asked to release it within "+within.String()+":")
			})
		},
	}
	a.flags(cmd, c)
	cmd.Flags().DurationVar(&within, "within", 0,
		"take the lock after this time, even if a holder has not heard of the revocation (default their TTL plus 30s)")
	cmd.Flags().Uint64Var(&token, "token", 0, "take the lock only from the holder with this fencing token")
	return cmd
}

// whyNotHeld adds the name of the lock, which may be mistyped, to an error that a lock has no such holder.
func whyNotHeld(name string, err error) error {
	if errors.Is(err, client.ErrNotHolder) {
		return advise(err, "check the name %s: quiesce lock ls lists the locks that are held, with their tokens. "+
			"A delay, or the rest of --hold-at-least, ends with quiesce lock release --force", name)
	}
	return err
}

func writeTaken(w io.Writer, taken api.Taken, names map[string]string, done string) {
	if len(taken.Grants) == 0 {
		fmt.Fprintln(w, "no client holds it now")
	}
	for _, g := range taken.Grants {
		fmt.Fprintf(w, "%s %s (token %d)\n", done, plain(who(names[g.Session], g.Session, g.Owner)), g.Token)
	}
}

func (c *cli) lockHandOff() *cobra.Command {
	var ask api.HandOffLock
	cmd := &cobra.Command{
		Use:   "handoff NAME [--to SESSION]",
		Short: "Pass a lock from its holder to a waiter",
		Long: `Pass a lock from its holder to a waiter, at once.

Warning: this does not ask the holder. The holder hears of it with its next keepalive, within a third of its TTL,
and until then both may work. Only resources that check fencing tokens are safe from the old holder's writes.
Use this command when the holder has ended its work. Otherwise prefer "quiesce lock revoke", which asks first.

It needs the level operate for the lock, or the holder's own access token.`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			ask.Name = args[0]
			if ask.Session == "" {
				if err := c.onlyHolder(cmd.Context(), &ask); err != nil {
					return err
				}
			}
			names := c.sessionNames(cmd.Context(), args[0])
			var handed api.HandedOff
			if err := c.post(cmd.Context(), "/v1/locks/handoff", ask, &handed); err != nil {
				return err
			}
			return c.show(handed, func(w io.Writer) {
				fmt.Fprintf(w, "%s holds it now (token %d, ticket %d)\n",
					plain(who(names[handed.Session], handed.Session, "")), handed.Token, handed.Ticket)
			})
		},
	}
	cmd.Flags().StringVar(&ask.Session, "session", "", "session of the holder, if there are several")
	cmd.Flags().StringVar(&ask.To, "to", "", "session of the waiter (default the first in the queue)")
	cmd.Flags().Uint64Var(&ask.Token, "token", 0, "fencing token, if the session holds the lock more than once")
	return cmd
}

func (c *cli) onlyHolder(ctx context.Context, ask *api.HandOffLock) error {
	lock, err := c.findLock(ctx, ask.Name)
	switch {
	case err != nil:
		return err
	case lock.HoldersTotal == 0:
		return fmt.Errorf("no client holds lock %q", ask.Name)
	case lock.HoldersTotal > 1:
		return advise(usage("lock %q has %d holders", ask.Name, lock.HoldersTotal), "choose one with --session")
	}
	ask.Session = lock.Holders[0].Session
	if ask.Token == 0 {
		ask.Token = lock.Holders[0].Token // so that only the grant that was read is handed off
	}
	return nil
}

func (c *cli) lockCancel() *cobra.Command {
	var reason string
	cmd := &cobra.Command{
		Use:   "cancel TICKET",
		Short: "Cancel a wait for a lock",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			ticket, err := strconv.ParseUint(args[0], 10, 53)
			if err != nil || ticket == 0 {
				return advise(usage("%q is not a ticket", args[0]),
					"quiesce lock show NAME lists the tickets of a lock")
			}
			if err := c.cancelWait(cmd.Context(), ticket, reason); err != nil {
				return err
			}
			return c.done("ticket %d is cancelled", ticket)
		},
	}
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record in the audit log")
	return cmd
}

func (c *cli) cancelWait(ctx context.Context, ticket uint64, reason string) error {
	return c.post(ctx, "/v1/locks/cancel", api.CancelWait{Ticket: ticket, Reason: reason}, nil)
}

func millis(d time.Duration) uint64 { return uint64(max(0, d.Milliseconds())) }

func (c *cli) lockDeadlocks() *cobra.Command {
	var a act
	var breakThem bool
	cmd := &cobra.Command{
		Use:   "deadlocks",
		Short: "List deadlocks, and break them",
		Long: `List the deadlocks: waiters that wait for each other's locks. A deadlock ends when one of its waits times out or
is cancelled. --break cancels the youngest wait of each deadlock. The client that was waiting gets an error.`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if breakThem {
				if err := a.check("--break"); err != nil {
					return err
				}
			}
			var found api.Deadlocks
			if err := c.call(cmd.Context(), http.MethodGet, "/v1/locks/deadlocks", nil, &found); err != nil {
				return err
			}
			if err := c.show(found, func(w io.Writer) { writeDeadlocks(w, found) }); err != nil || !breakThem {
				return err
			}
			return c.breakDeadlocks(cmd.Context(), found, a.reason)
		},
	}
	a.flags(cmd, c)
	cmd.Flags().BoolVar(&breakThem, "break", false, "cancel the youngest wait of each deadlock")
	return cmd
}

func writeDeadlocks(w io.Writer, found api.Deadlocks) {
	if len(found.Cycles) == 0 {
		fmt.Fprintln(w, "no deadlocks")
	}
	for i, deadlock := range found.Cycles {
		if i > 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintf(w, "deadlock %d\n", i+1)
		t := &table{}
		for _, wait := range deadlock.Waits {
			by := "held by "
			if wait.BlockedByTurn {
				by = "behind "
			}
			by += cmp.Or(wait.BlockedByName, wait.BlockedBy)
			t.add("  "+who(wait.SessionName, wait.Session, wait.Owner), "waits for", wait.Name, by,
				fmt.Sprintf("ticket %d", wait.Ticket))
		}
		t.write(w)
	}
}

// breakDeadlocks cancels the youngest wait of each deadlock, and each wait only once. A wait that has already ended has
// broken its deadlock.
func (c *cli) breakDeadlocks(ctx context.Context, found api.Deadlocks, reason string) error {
	ended := map[uint64]bool{}
	var faults []error
	for _, deadlock := range found.Cycles {
		ticket := youngest(deadlock)
		if ended[ticket] {
			continue
		}
		ended[ticket] = true
		switch err := c.cancelWait(ctx, ticket, reason); {
		case isOver(err):
			c.say(fmt.Sprintf("ticket %d is over already", ticket))
		case err != nil:
			faults = append(faults, fmt.Errorf("ticket %d: %w", ticket, err))
		default:
			c.say(fmt.Sprintf("ticket %d is cancelled", ticket))
		}
	}
	return errors.Join(faults...)
}

// youngest returns the newest ticket, which has waited for the shortest time.
func youngest(deadlock api.Deadlock) uint64 {
	var ticket uint64
	for _, wait := range deadlock.Waits {
		ticket = max(ticket, wait.Ticket)
	}
	return ticket
}

func isOver(err error) bool {
	var refused *client.Error
	return errors.As(err, &refused) && (refused.Code == api.CodeTicketEnded || refused.Code == api.CodeTicketNotFound)
}

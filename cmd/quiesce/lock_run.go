package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cmd/quiesce/guard"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const (
	// ttlDefault is long enough for a failover between a keepalive and the moment when the command must be asked to
	// end.
	ttlDefault = 15 * time.Second
	// The grace is ttl / graceParts by default, and at most ttl / gracePartsMax. With the latter, the command is asked
	// to end a tenth of the TTL after the first failed keepalive.
	graceParts    = 3 // ttl / graceParts
	gracePartsMax = 2
)

// Environment variables of a command that runs with a lock.
const (
	envName    = "QUIESCE_LOCK_NAME"    // the name, or the first of several
	envToken   = "QUIESCE_LOCK_TOKEN"   // its fencing token
	envSession = "QUIESCE_LOCK_SESSION" // the session that holds it
	envLocks   = "QUIESCE_LOCKS"        // all locks: [{"name": …, "token": …}, …]
)

// lockRun is one run of a command with locks.
type lockRun struct {
	cli     *cli
	names   []string
	command []string
	path    string // of the command's program

	wait    time.Duration // below 0: without limit
	ttl     time.Duration
	grace   time.Duration // below 0: a part of the TTL
	shared  bool
	permits int
	limit   int
	value   string
	delay   time.Duration
	hold    time.Duration
	standBy bool // wait while another client's grant is unconfirmed, although wait is 0
	rest    string
	verbose bool

	mustReach bool // give up unless the cluster answers within --timeout at first
}

const lockRunLong = `Take the locks, all or none, run the command, and release the locks when it has ended.

If the lease cannot be renewed, or an operator revokes a lock, the command and its children get SIGTERM, and
later SIGKILL. They have ended before anybody else gets the lock, even if quiesce itself is killed. Processes
that the command leaves behind are ended too, see --rest.

The environment of the command has the first lock's name and fencing token in QUIESCE_LOCK_NAME and
QUIESCE_LOCK_TOKEN, and all locks as JSON in QUIESCE_LOCKS. A resource that refuses tokens lower than the
highest it has seen is safe even from a machine that was suspended.

With --hold-at-least, the time counts only if quiesce has confirmed the grant, which it does just before it
starts the command. Without --wait, it waits while another client's grant is unconfirmed, and runs the command
if that client is lost.

The wait goes on while the cluster is away. To give up if it cannot be reached at first, pass --timeout.

The exit code is that of the command. 64, 69, 75 and 79 mean that it was not started, and 76 that it was ended
early because a lock was lost: see quiesce help exit-codes.`

func (c *cli) lockRun() *cobra.Command {
	r := &lockRun{cli: c}
	cmd := &cobra.Command{
		Use:   "run NAME... -- COMMAND [ARGUMENT...]",
		Short: "Run a command while holding locks, and stop it if they are lost",
		Long:  lockRunLong,
		Example: `  quiesce lock run nightly --wait 0 -- ./report.sh        # do nothing if it runs elsewhere
  quiesce lock run bill --hold-at-least 10m -- ./bill.sh   # once, though every machine starts it
  quiesce lock run account/1 account/2 -- ./transfer       # both or none
  quiesce lock run --permits 1 --limit 4 render -- ./job   # four at a time`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if r.hold > 0 && !cmd.Flags().Changed("wait") {
				r.wait = 0 // a waiter would run the job again when the time is over
				r.standBy = true
			}
			r.mustReach = cmd.Flags().Changed("timeout")
			if err := r.parse(args, cmd.ArgsLenAtDash()); err != nil {
				return err
			}
			return r.run(cmd.Context())
		},
	}
	flags := cmd.Flags()
	flags.DurationVar(&r.wait, "wait", -1,
		"how long to wait for the locks; 0 means not at all (default as long as it takes)")
	flags.DurationVar(&r.ttl, "ttl", ttlDefault,
		"length of the lease: after this long without a keepalive, the locks go to others")
	flags.DurationVar(&r.grace, "grace", -1,
		"time between SIGTERM and SIGKILL, at most half of --ttl (default a third)")
	flags.BoolVar(&r.shared, "shared", false, "share the locks with other shared holders")
	flags.IntVar(&r.permits, "permits", 0, "number of permits to take from a semaphore, see --limit (default 1)")
	flags.IntVar(&r.limit, "limit", 0, "number of permits of the semaphore")
	flags.StringVar(&r.value, "value", "",
		"text that lock ls and lock show display (default user@host and process id)")
	flags.DurationVar(&r.delay, "lock-delay", 0, "if this holder is lost, no other client gets the locks for this time")
	flags.DurationVar(&r.hold, "hold-at-least", 0,
		"keep others from the locks for this long after the start, even if the command ends; implies --wait 0")
	flags.StringVar(&r.rest, "rest", string(guard.EndRest),
		"what to do with processes that the command leaves behind: end, wait or leave")
	flags.Lookup("wait").DefValue, flags.Lookup("grace").DefValue = "0s", "0s" // otherwise the help would show -1ns
	flags.BoolVarP(&r.verbose, "verbose", "v", false, "report each step on standard error")
	return cmd
}

// parse reads the names before the dashes and the command after them. If names begin with a dash, they must have dashes
// before them, too.
func (r *lockRun) parse(args []string, dash int) error {
	if second := slices.Index(args, "--"); dash == 0 && second > 0 {
		args, dash = slices.Delete(args, second, second+1), second
	}
	const form = "quiesce lock run NAME... -- COMMAND [ARGUMENT...]"
	switch {
	case dash == 0:
		return usage("the name of the lock is missing: %s; for a name that begins with a dash: quiesce lock run -- -NAME -- COMMAND", form)
	case dash < 0, dash == len(args):
		return usage("the command is missing: %s", form)
	}
	r.names, r.command = args[:dash], args[dash:]
	if r.grace < 0 {
		r.grace = r.ttl / graceParts
	}
	if r.value == "" {
		r.value = fmt.Sprintf("%s pid %d", r.cli.operator(), os.Getpid())
	}
	if r.limit > 0 && r.permits == 0 {
		r.permits = 1
	}
	return r.check()
}

func (r *lockRun) check() error {
	semaphore := r.permits != 0 || r.limit != 0
	switch {
	case len(r.names) > api.LocksMax:
		return usage("%d locks are too many: at most %d can be taken together", len(r.names), api.LocksMax)
	case slices.Contains(r.names, ""):
		return usage("the name of a lock must not be empty")
	case r.ttl < api.SessionTTLMinMs*time.Millisecond || r.ttl > api.SessionTTLMaxMs*time.Millisecond:
		return usage("--ttl must be between %s and %s", api.SessionTTLMinMs*time.Millisecond,
			api.SessionTTLMaxMs*time.Millisecond)
	case r.grace > r.ttl/gracePartsMax:
		return usage("--grace %s is more than half of --ttl %s: the command could not be ended in time", r.grace, r.ttl)
	case r.hold < 0 || r.hold > api.HoldAtLeastMaxMs*time.Millisecond:
		return usage("--hold-at-least must be between 0 and 24h, not %s", r.hold)
	case r.hold > 0 && (r.shared || semaphore):
		return usage("--hold-at-least needs exclusive locks: leave out --shared, --permits and --limit")
	case r.shared && semaphore:
		return usage("--shared and --permits cannot be used together")
	case semaphore && (r.permits < 1 || r.limit < r.permits):
		return usage("--permits must be between 1 and --limit, not %d of %d", r.permits, r.limit)
	case !slices.Contains([]guard.Rest{guard.EndRest, guard.AwaitRest, guard.LeaveRest}, guard.Rest(r.rest)):
		return usage("--rest must be end, wait or leave, not %q", r.rest)
	}
	for _, name := range r.names {
		if unseen := text.Unseen(name); unseen != "" {
			return usage("the name %s %s", nameText(name), unseen)
		}
	}
	return r.find()
}

// find finds the command's program before waiting for the lock.
func (r *lockRun) find() (err error) {
	r.path, err = programOf(r.command[0])
	return err
}

// programOf finds a command's program, or returns an error with the exit code for a missing one.
func programOf(name string) (string, error) {
	path, err := exec.LookPath(name)
	switch {
	case err == nil, errors.Is(err, exec.ErrDot): // the user has put that folder into PATH
		return path, nil
	case errors.Is(err, exec.ErrNotFound), errors.Is(err, fs.ErrNotExist):
		return "", &exitError{guard.CodeNotFound, fmt.Errorf("%s: no such command", name)}
	}
	return "", &exitError{guard.CodeCannotRun, err}
}

func (r *lockRun) want() []client.Want {
	switch {
	case r.shared:
		return client.Shared(r.names...)
	case r.permits > 0:
		var all []client.Want
		for _, name := range r.names {
			all = append(all, client.Permits(name, r.permits, r.limit)...)
		}
		return all
	}
	return client.Exclusive(r.names...)
}

// options returns the lock options for a wait of the given length; below 0 means without limit.
func (r *lockRun) options(wait time.Duration) []client.LockOption {
	options := []client.LockOption{client.Owner(""), client.Value(r.value), client.LockDelay(r.delay), client.HoldAtLeast(r.hold)}
	if wait >= 0 {
		options = append(options, client.WaitAtMost(wait))
	}
	return options
}

// run takes the locks and runs the command.
func (r *lockRun) run(ctx context.Context) error {
	r.warnIfNested()
	signals := catch(passedOn(!hasTerminal())) // a terminal signals the command directly, and a shell must see its job stop
	defer signals.stop()
	cl, err := r.cli.client()
	if err != nil {
		return err
	}
	defer cl.Close()
	waiting, stop := signals.interrupted(ctx)
	h, err := r.take(waiting, cl)
	stop()
	if s := signals.first(); s != 0 {
		if err == nil {
			h.giveBackUnused(ctx)
		}
		return notBegun(fmt.Errorf("%s while waiting for %s", unix.SignalName(s), r.quoted()))
	}
	if err != nil {
		return err
	}
	tty := &terminal{fd: foreground()}
	child, err := guard.Start(guardCommand(), r.spec(h, tty.fd))
	if err != nil {
		h.giveBackUnused(ctx)
		return notBegun(err)
	}
	guard.CloseInherited()
	h.attend(child, signals, tty)
	tty.takeBack()
	return h.finish(ctx, child)
}

// again is the time before another attempt to queue.
const again = 200 * time.Millisecond

// answerLateMax is how long after the end of --wait the cluster may answer.
const answerLateMax = 1500 * time.Millisecond

// take takes the locks. If the cluster is away, or the position in the queue is lost because the session expired or a
// backup was restored, it queues again until --wait is over.
func (r *lockRun) take(ctx context.Context, cl *client.Client) (*holding, error) {
	began, left, queued := guard.Now(), r.wait, false
	holdEnd := time.Now().Add(r.hold) // a job that starts later might be the second one
	saidAway := false
	for {
		h, reached, err := r.queueUp(ctx, cl, left)
		if err == nil || ctx.Err() != nil {
			return h, err
		}
		if r.standBy && errors.Is(err, client.ErrLockBusy) && r.otherGaveUp(ctx, holdEnd) {
			continue
		}
		if r.wait > 0 {
			left = r.wait - time.Duration(guard.Now()-began)
		}
		queued = queued || reached
		awaitsCluster := queued || !r.mustReach && !errors.Is(err, client.ErrConfig)
		waitOver := r.wait >= 0 && left <= again
		if !awaitsCluster || !transient(err) || waitOver {
			return nil, r.explain(ctx, err)
		}
		if reached {
			r.say("the wait for %s was interrupted: %s; queueing up again", r.quoted(), sentenceOf(err))
		} else if !saidAway {
			r.say("%s; waiting for the cluster, as long as --wait allows", sentenceOf(err))
		}
		saidAway = !reached
		select {
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		case <-time.After(again):
		}
	}
}

// transient reports whether another attempt may succeed even if no holder releases the lock.
func transient(err error) bool {
	return lapsed(err) || errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown)
}

// lapsed reports whether the session ended before the locks were granted.
func lapsed(err error) bool {
	return errors.Is(err, client.ErrSessionGone) || errors.Is(err, client.ErrLeaseLapsed)
}

// queueUp opens a session and waits for the locks. reached reports whether the cluster answered at all.
func (r *lockRun) queueUp(ctx context.Context, cl *client.Client, wait time.Duration) (h *holding, reached bool, err error) {
	began := time.Now()
	limit := 2 * r.cli.timeout // the client gives up first, with a better reason
	if wait > 0 {
		limit = min(limit, wait+answerLateMax)
	}
	opening, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	name := plain(fmt.Sprintf("lock run %s: %s (%s)", strings.Join(r.names, " "), r.command[0], r.value))
	session, err := cl.OpenSession(opening, text.Clip(name, api.NameBytesMax), r.ttl)
	if err != nil {
		return nil, false, err
	}
	h = &holding{lockRun: r, client: cl, session: session}
	r.tell("waiting for %s as session %s", r.quoted(), session.ID())
	if wait > 0 {
		wait = max(wait-time.Since(began), time.Millisecond)
	}
	if h.locks, err = session.LockMany(ctx, r.want(), r.options(wait)...); err != nil {
		closeFor := r.cli.timeout
		if wait > 0 && transient(err) && !lapsed(err) {
			closeFor = lastTry // the cluster is away, and the time is over
		}
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeFor)
		defer cancel()
		unclosed := h.giveBack(closing) // the first error has more information; the session expires anyway
		if r.hold > 0 && transient(err) && (unclosed != nil || lapsed(err)) {
			r.say("%s", r.mayStayBlocked())
		}
		return nil, true, err
	}
	r.tell("has %s", r.quoted())
	return h, true, nil
}

// notBegun returns the error for a command that was not started.
func notBegun(cause error) error {
	return &exitError{exitNotBegun, fmt.Errorf("%s; the command was not started", sentenceOf(cause))}
}

// explain returns the error, with its exit code, for locks that could not be taken.
func (r *lockRun) explain(ctx context.Context, err error) error {
	switch code := exitCodeOf(err); {
	case errors.Is(err, client.ErrLockBusy), r.wait > 0 && lapsed(err):
		return &exitError{exitNotInTime, errors.New(r.busy(ctx))}
	case code == exitUsage:
		return err
	case code == exitUnavailable, code == exitUnknown: // everything that was applied ends with the session
		return &exitError{exitUnavailable, fmt.Errorf("%s; the command was not started", sentenceOf(err))}
	}
	return notBegun(fmt.Errorf("%s: %s", r.quoted(), sentenceOf(err)))
}

// busy returns the message for locks that did not become free in time, with the present holder if there is one.
func (r *lockRun) busy(ctx context.Context) string {
	out := r.quoted() + " is busy"
	if r.wait > 0 {
		out = fmt.Sprintf("%s did not become free within %s", r.quoted(), r.wait)
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for _, name := range r.names {
		lock, err := r.cli.findLock(ctx, name)
		if err == nil && len(lock.Holders) > 0 {
			first := lock.Holders[0]
			out += fmt.Sprintf(": %s has held %s for %s (session %s, token %d)",
				plain(cmp.Or(first.Value, first.SessionName, "a client")), nameText(name), span(first.HeldMs),
				first.Session, first.Token)
			break
		}
		if err == nil && lock.HeldOn {
			out += fmt.Sprintf(": %s was taken with --hold-at-least, and no client gets it for another %s", nameText(name), span(lock.DelayRemainingMs))
			break
		}
		if err == nil && lock.DelayRemainingMs > 0 {
			out += fmt.Sprintf(": the last holder of %s was lost, and no client gets it for another %s", nameText(name), span(lock.DelayRemainingMs))
			break
		}
	}
	return out + "; the command was not started"
}

func (r *lockRun) spec(h *holding, tty int) guard.Spec {
	return guard.Spec{Path: r.path, Argv: r.command, Env: append(os.Environ(), h.environment()...), Grace: r.grace,
		Rest: guard.Rest(r.rest), Until: guard.In(h.session.Remaining()), TTY: tty}
}

func (h *holding) environment() []string {
	grants := make([]api.Grant, len(h.names))
	for i, name := range h.names {
		grants[i] = api.Grant{Name: name, Token: h.locks.Token(name)}
	}
	all, err := json.Marshal(grants)
	if err != nil {
		all = nil // impossible: names are strings
	}
	return []string{
		envName + "=" + h.names[0],
		envToken + "=" + strconv.FormatUint(grants[0].Token, 10),
		envSession + "=" + h.session.ID(),
		envLocks + "=" + string(all),
	}
}

// guardCommand returns the command that starts this program as a guard.
func guardCommand() []string {
	self, err := os.Executable()
	if err != nil {
		self = os.Args[0]
	}
	return []string{self, guardArgument}
}

func (r *lockRun) quoted() string {
	quoted := make([]string, len(r.names))
	for i, name := range r.names {
		quoted[i] = strconv.Quote(name)
	}
	if len(quoted) > 1 {
		return "locks " + strings.Join(quoted, ", ")
	}
	return "lock " + quoted[0]
}

func (r *lockRun) tell(format string, args ...any) {
	if r.verbose {
		r.say(format, args...)
	}
}

func (r *lockRun) say(format string, args ...any) {
	fmt.Fprintf(r.cli.err, "quiesce: "+format+"\n", args...)
}

const (
	extendsPerTTL = 20 // how often the guard is told how long the lease lasts
	checksPerTTL  = 3  // how often the client checks whether an operator has taken the locks away
)

// lastTry is the time limit for a session that may already have ended.
const lastTry = 100 * time.Millisecond

// holding has the locks while their command runs.
type holding struct {
	*lockRun
	client  *client.Client
	session *client.Session
	locks   *client.Locks

	why string // why the command had to end; empty if it did not have to

	tokenRefused atomic.Bool // at the last check of the locks
}

// attend returns when the command has ended.
func (h *holding) attend(child *guard.Child, signals *signals, tty *terminal) {
	ctx, cancel := context.WithCancel(context.Background())
	taken := make(chan string, 1)
	var joined sync.WaitGroup
	joined.Go(func() { h.watch(ctx, taken) })
	defer joined.Wait()
	defer cancel()
	extend := time.NewTicker(h.ttl / extendsPerTTL)
	defer extend.Stop()
	done, revoked := h.locks.Done(), h.locks.Revoked()
	for {
		select {
		case <-child.Ended():
			return
		case <-extend.C:
			child.Extend(guard.In(h.session.Remaining()))
			tty.look(child)
		case s := <-signals.heard:
			signals.forward(s, child)
		case by := <-child.Stopped():
			if tty.stopped(by) {
				h.say("a command that holds a lock cannot be suspended: it continues")
			}
		case <-revoked:
			revoked = nil
			h.revoke(child)
		case <-done:
			done = nil
			h.lose(child, h.reason())
		case name := <-taken:
			h.lose(child, fmt.Sprintf("lock %q was taken by force or handed off", name))
		}
	}
}

// revoke ends the command within the time that the operator allows.
func (h *holding) revoke(child *guard.Child) {
	asked := h.locks.Revocation()
	h.why = "the lock was revoked"
	if asked.Reason != "" {
		h.why += " (" + asked.Reason + ")"
	}
	left := max(0, time.Until(asked.Until))
	h.say("%s: the command has %s to end", h.why, left.Round(time.Millisecond))
	child.End(left)
}

// lose ends the command at once. If the lease expired, the guard has already begun to end it.
func (h *holding) lose(child *guard.Child, why string) {
	if h.why == "" {
		h.why = why
	}
	child.End(0)
	child.Kill()
}

func (h *holding) reason() string {
	switch err := h.session.Err(); {
	case errors.Is(err, client.ErrSessionGone):
		return "the session is gone"
	case errors.Is(h.locks.Err(), client.ErrLockRevoked):
		return "the lock was revoked"
	case errors.Is(h.locks.Err(), client.ErrLockTaken):
		return "the lock was taken by force or handed off"
	case h.tokenRefused.Load():
		return "the lease could not be renewed, because the cluster refuses the access token, which was revoked or renewed"
	}
	return "the lease could not be renewed in time"
}

// watch checks regularly that the session still has the locks. Only these checks notice that the access token is refused.
func (h *holding) watch(ctx context.Context, taken chan<- string) {
	ticker := time.NewTicker(h.ttl / checksPerTTL)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		for _, name := range h.names {
			var answer api.LockValidity
			ask := api.ValidateLock{Name: name, Token: h.locks.Token(name)}
			err := h.client.Call(ctx, http.MethodPost, "/v1/locks/validate", ask, &answer)
			if ctx.Err() == nil {
				h.tokenRefused.Store(refusedWith(err, api.CodeTokenInvalid))
			}
			if err == nil && !answer.Valid {
				taken <- name
				return
			}
		}
	}
}

// finish releases the locks, and returns the error for the exit code.
func (h *holding) finish(ctx context.Context, child *guard.Child) error {
	outcome, err := child.Outcome()
	if err != nil {
		// Processes of the command may still run, so the lock is not released: it expires.
		return &exitError{exitLost, fmt.Errorf("%w, so the command was ended; %s is free again within %s", err, h.quoted(), 2*h.ttl)}
	}
	if err := h.giveBack(ctx); err != nil && !outcome.Cut {
		h.say("cannot release %s, which expires with its session: %s", h.quoted(), sentenceOf(err))
	}
	if outcome.Fault != "" {
		return &exitError{outcome.Code, fmt.Errorf("%s: %s", h.command[0], outcome.Fault)}
	}
	if outcome.Cut && h.why == "" {
		h.why = h.reason() // the guard did not wait for a message
	}
	if h.why != "" {
		return &exitError{exitLost, fmt.Errorf("%s: %s; the command was ended (%s)", h.quoted(), h.why, ending(outcome))}
	}
	if outcome.Rest > 0 && guard.Rest(h.rest) == guard.EndRest {
		h.say("ended %d processes that the command had left behind", outcome.Rest)
	}
	if outcome.Signal != 0 {
		return silently(128 + outcome.Signal)
	}
	if outcome.Code != 0 {
		return silently(outcome.Code)
	}
	return nil
}

func ending(o guard.Outcome) string {
	if o.Signal != 0 {
		return syscall.Signal(o.Signal).String()
	}
	return fmt.Sprintf("exit code %d", o.Code)
}

// giveBack ends the session, and with it all locks and waits, in one log entry. It does not try for longer than the
// session would last anyway.
func (h *holding) giveBack(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, min(h.cli.timeout, max(h.session.Remaining(), lastTry)))
	defer cancel()
	return h.session.Close(ctx)
}

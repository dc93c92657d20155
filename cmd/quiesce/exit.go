package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/cmd/quiesce/guard"
)

// Exit codes, explained in exitCodes.
const (
	exitRefused     = 1
	exitUsage       = 64
	exitDivergent   = 65
	exitNothing     = 66
	exitForbidden   = 67
	exitUnavailable = 69
	exitUnknown     = 70
	exitNotInTime   = 75
	exitLost        = 76
	exitFailed      = 77
	exitUndone      = 78
	exitNotBegun    = 79
)

// exitCodes is the table of exit codes for the help.
var exitCodes = []struct{ code, meaning string }{
	{"0", "done"},
	{fmt.Sprint(exitRefused), "the cluster refused, or something failed here: the message says which"},
	{fmt.Sprint(exitUsage), "wrong usage"},
	{fmt.Sprint(exitDivergent), "reconciliation run, watch, once: rows differ or could not be compared, or the reconciliation awaits approval"},
	{fmt.Sprint(exitDivergent), "cache status --check: a cache is not in step"},
	{fmt.Sprint(exitDivergent), "status --check: a node is missing or has a warning"},
	{fmt.Sprint(exitDivergent), "why --check: something needs attention"},
	{fmt.Sprint(exitDivergent), "diff: apply would change something"},
	{fmt.Sprint(exitNothing), "cache status --check: there is no cache, or the token may not see any"},
	{fmt.Sprint(exitNothing), "reconciliation run, watch, once: nothing was compared, as when the cache has none of the keys"},
	{fmt.Sprint(exitForbidden), "not permitted: the access token is missing, revoked, of another cluster, or lacks a permission"},
	{fmt.Sprint(exitUnavailable), "no node was reached within --timeout; nothing was changed"},
	{fmt.Sprint(exitUnavailable), "status --check: the cluster has no leader"},
	{fmt.Sprint(exitUnknown), "the outcome is unknown: the request may have been applied, or it was and the cluster then fell silent"},
	{fmt.Sprint(exitNotInTime), "lock run: the lock was busy for all of --wait; the command was not started"},
	{fmt.Sprint(exitNotInTime), "cache wait, instance drain --wait, rollout watch, reconciliation run, watch: not finished yet; it continues in the cluster"},
	{fmt.Sprint(exitNotInTime), "reconciliation run, watch, once: nothing differs, but some rows changed while they were compared"},
	{fmt.Sprint(exitNotInTime), "run: the command did not end in time and was killed"},
	{fmt.Sprint(exitLost), "lock run: the lock was lost, and the command was ended; its work may be half done"},
	{fmt.Sprint(exitLost), "instance drain --wait: the instance was forced or lost"},
	{fmt.Sprint(exitLost), "run: the instance was replaced or forced, or lost with --exit-when-lost; the command was ended"},
	{fmt.Sprint(exitFailed), "rollout watch: the rollout failed; reconciliation run, watch, once: the reconciliation failed"},
	{fmt.Sprint(exitUndone), "instance drain --wait: the drain was undone; rollout watch, reconciliation run, watch: the rollout or reconciliation was cancelled"},
	{fmt.Sprint(exitNotBegun), "lock run: the command was not started, because the wait was cancelled, a signal came, or the cluster refused"},
	{fmt.Sprint(guard.CodeCannotRun), "lock run, run: the command cannot be run"},
	{fmt.Sprint(guard.CodeNotFound), "lock run, run: the command was not found"},
	{"128+n", "ended by signal n; with lock run and run, the command was"},
}

func exitCodesTopic() *cobra.Command {
	var text strings.Builder
	t := table{head: []string{"CODE", "MEANING"}}
	for _, e := range exitCodes {
		t.add(e.code, e.meaning)
	}
	t.write(&text)
	text.WriteString("\nOtherwise lock run and run exit with the code of their command. A message on standard error says if the code is their own.\n")
	return &cobra.Command{Use: "exit-codes", Short: "What the exit codes mean", Long: text.String()}
}

// exitError is an error with an exit code. Without a cause it prints nothing.
type exitError struct {
	code  int
	cause error
}

func (e *exitError) Error() string {
	if e.cause == nil {
		return ""
	}
	return e.cause.Error()
}

func (e *exitError) Unwrap() error { return e.cause }

func usage(format string, args ...any) error {
	return &exitError{exitUsage, fmt.Errorf(format, args...)}
}

// silently returns an error that prints nothing, for the exit code of another program.
func silently(code int) error { return &exitError{code: code} }

// advised is an error with advice.
type advised struct {
	error
	next string
}

func (e *advised) Unwrap() error { return e.error }

// advise adds advice to an error.
func advise(err error, next string, args ...any) error {
	return &advised{err, fmt.Sprintf(next, args...)}
}

// problem is an error as printed with -o json and -o yaml. For people it is one sentence.
type problem struct {
	Code   string `json:"code"`
	Detail string `json:"detail"`
	Next   string `json:"next,omitempty"`
}

// codeNames are the codes of errors that do not come from the cluster, by exit code.
var codeNames = map[int]string{
	exitRefused:         "error",
	exitUsage:           "usage",
	exitDivergent:       "different",
	exitNothing:         "nothing_compared",
	exitForbidden:       string(api.CodeForbidden),
	exitUnavailable:     "unavailable",
	exitUnknown:         string(api.CodeOutcomeUnknown),
	exitNotInTime:       "not_in_time",
	exitLost:            "lost",
	exitFailed:          "failed",
	exitUndone:          "cancelled",
	exitNotBegun:        "not_started",
	guard.CodeCannotRun: "cannot_run",
	guard.CodeNotFound:  "command_not_found",
}

// nextSteps has the advice for the cluster's refusals.
var nextSteps = map[api.Code]string{
	api.CodeTokenInvalid:           "an administrator makes a new one: quiesce token new NAME, or quiesce token renew NAME",
	api.CodeTokenNotFound:          "quiesce token ls lists the tokens",
	api.CodeTokenRenewed:           "quiesce token renew NAME --finish ends the former secret",
	api.CodeSessionNotFound:        "quiesce session ls lists the open sessions",
	api.CodeTicketNotFound:         "quiesce lock show NAME lists the tickets of a lock",
	api.CodeServiceNotFound:        "quiesce service ls lists the services",
	api.CodeInstanceNotFound:       "quiesce instance ls lists the instances",
	api.CodeBudgetExhausted:        "quiesce why SERVICE says what takes up the budget",
	api.CodeRolloutNotFound:        "quiesce rollout ls lists the rollouts",
	api.CodeCleanupNotFound:        "quiesce cleanup ls lists the cleanups",
	api.CodeTrxNotFound:            "quiesce transaction ls lists the long transactions",
	api.CodeMappingNotFound:        "quiesce cache status lists the caches",
	api.CodeReconciliationNotFound: "quiesce reconciliation ls lists the reconciliations",
	api.CodeReconciliationRunning:  "quiesce reconciliation ls shows those that are under way",
	api.CodeScheduleNotFound:       "quiesce reconciliation schedule ls lists the schedules",
	api.CodeServerUnknown:          "quiesce source ls and quiesce target ls list the servers that the nodes know",
	api.CodeSourceUnreachable:      "quiesce-node check --config FILE tries the settings of a node",
	api.CodeTargetUnreachable:      "quiesce-node check --config FILE tries the settings of a node",
	api.CodeNodeNotFound:           "quiesce status lists the nodes, and those that ask to be admitted",
	api.CodeVersionMismatch:        "it was changed meanwhile: run the command again",
}

// exit reports an error on standard error, and returns the exit code.
func (c *cli) exit(err error) int {
	if err == nil {
		return 0
	}
	err = c.afterChange(c.withoutLeader(err))
	code := exitCodeOf(err)
	if err.Error() == "" {
		return code
	}
	p := problemOf(err)
	if c.format == formatJSON || c.format == formatYAML {
		if text, err := document(c.format, p); err == nil {
			_, _ = c.err.Write(text) // there is nobody else to inform
			return code
		}
	}
	sentence := sentenceOf(err)
	if p.Next != "" {
		sentence += "; " + p.Next
	}
	fmt.Fprintln(c.err, "quiesce: "+sentence)
	return code
}

// exitCodeOf returns the exit code of an error. If the server finds a request invalid, the command line was wrong, so
// it counts as usage.
func exitCodeOf(err error) int {
	var own *exitError
	var refused *client.Error
	switch {
	case errors.As(err, &own):
		return own.code
	case errors.Is(err, token.ErrNone), errors.Is(err, token.ErrOtherCluster),
		errors.As(err, &refused) && (refused.Status == http.StatusUnauthorized || refused.Status == http.StatusForbidden):
		return exitForbidden
	case errors.Is(err, client.ErrOutcomeUnknown):
		return exitUnknown
	case errors.Is(err, client.ErrUnavailable), errors.Is(err, context.DeadlineExceeded):
		return exitUnavailable
	case errors.Is(err, client.ErrLockBusy):
		return exitNotInTime
	case errors.As(err, &refused) && (refused.Status == http.StatusUnprocessableEntity || refused.Status == http.StatusBadRequest):
		return exitUsage
	}
	return exitRefused
}

func problemOf(err error) problem {
	p := problem{Code: cmp.Or(codeNames[exitCodeOf(err)], codeNames[exitRefused]), Detail: err.Error()}
	var advice *advised
	refused := refusalOf(err)
	switch {
	case errors.As(err, &advice):
		p.Next = plain(advice.next)
	case refused != nil:
		p.Next = plain(cmp.Or(refused.Next, nextSteps[refused.Code]))
	case errors.Is(err, token.ErrNone):
		p.Code, p.Detail = string(api.CodeTokenNeeded), "the cluster asks for an access token"
		p.Next = "set " + token.Env + ", or use --key FILE with the cluster key. After quiesce-node init, run: . FOLDER/env"
	case errors.Is(err, token.ErrOtherCluster):
		p.Detail = "the access token is of another cluster, or its cluster has a new key; nothing was sent"
		p.Next = "check --addrs and " + token.Env
	case errors.Is(err, client.ErrOutcomeUnknown):
		p.Next = "find out whether it was applied before you run the command again"
	case errors.Is(err, client.ErrConfig): // the message says what to do, and no request was sent
		_, p.Detail, _ = strings.Cut(p.Detail, client.ErrConfig.Error()+": ")
	case errors.Is(err, client.ErrUnavailable):
		p.Next = "check --addrs; quiesce node ready shows which nodes are up"
	}
	if refused != nil {
		p.Code, p.Detail = cmp.Or(string(refused.Code), p.Code), refused.Detail
		for _, f := range refused.Faults {
			if !strings.Contains(p.Detail, f.Reason) {
				p.Detail += "; " + f.Field + ": " + f.Reason
			}
		}
	}
	p.Detail = plain(strings.NewReplacer("client: ", "", "add consistency=stale to read", "quiesce status --stale reads").Replace(p.Detail))
	p.Detail = strings.TrimPrefix(strings.TrimPrefix(p.Detail, "body: "), "body.") // a user of this program has sent no body
	return p
}

// refusalOf returns the cluster's answer if it refused the request. It returns nil if no node accepted the request, or
// the outcome is unknown.
func refusalOf(err error) *client.Error {
	var refused *client.Error
	if !errors.As(err, &refused) {
		return nil
	}
	// The nodes have answered if it is their source or target that does not.
	if silent(err) && refused.Code != api.CodeSourceUnreachable && refused.Code != api.CodeTargetUnreachable {
		return nil
	}
	return refused
}

// sentenceOf returns what failed, without advice. It ends with the cluster's code, so that people can search for it.
func sentenceOf(err error) string {
	p := problemOf(err)
	if refused := refusalOf(err); refused != nil && refused.Code != "" {
		return p.Detail + " (" + p.Code + ")"
	}
	return p.Detail
}

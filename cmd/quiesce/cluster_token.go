package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/client/token"
	"github.com/quiescehq/quiesce/internal/cluster/access"
	"github.com/quiescehq/quiesce/internal/cluster/clusterkey"
)

// access returns the token for requests, or nil if there is none.
func (c *cli) access() (*token.Token, error) {
	if c.key == "" {
		source, err := token.FromEnv()
		if source == nil || err != nil {
			return nil, err
		}
		t := source.Token()
		return &t, nil
	}
	ring, err := clusterkey.ReadRing(c.key)
	if err != nil {
		return nil, err
	}
	t := ring[0].Admin()
	return &t, nil
}

func (c *cli) tokenCommand() *cobra.Command {
	g := group("token", "Create and revoke access tokens for applications and people",
		c.tokenNew(), c.tokenLs(), c.tokenShow(),
		c.tokenRights("allow", "Add permissions to a token", allow), c.tokenRights("deny", "Take permissions from a token", deny),
		c.tokenRenew(), c.tokenRm(), c.tokenTest())
	g.Long = `Create and revoke access tokens for applications and people.

A permission (RIGHT) is LEVEL:NAME. Each level includes the levels listed before it:
  read      view everything except rows and SQL statements
  use       what an application does: sessions, locks, elections, its own instances, events
  operate   change what others do: budgets, rollouts, drains, forced releases, mappings
  admin     the cluster itself: tokens, nodes, backups; always admin:*
The name shop covers shop and all below shop/. The name shop* covers every name with that prefix, and * everything.`
	return g
}

// issued is a new token with its secret, which is printed only once.
type issued struct {
	Name    string `json:"name"`
	Token   string `json:"token"`
	Warning string `json:"warning,omitempty"`
}

// drawSecret returns a token without an id. It has the pin of the caller's own token, unless pinless is true.
func (c *cli) drawSecret(pinless bool) (t token.Token, hash string, err error) {
	own, err := c.access()
	if err != nil {
		return t, "", usage("%w", err)
	}
	if own != nil && !pinless {
		t.Pin = own.Pin
	}
	rand.Read(t.Secret[:]) // never fails
	sum := t.Hash()
	return t, hex.EncodeToString(sum[:]), nil
}

// issue prints a token alone on standard output, so that a script can store it, and the explanation on standard error.
func (c *cli) issue(ctx context.Context, name string, t token.Token, answer api.TokenVersion, about string) error {
	var err error
	if t.ID, err = strconv.ParseUint(answer.ID, 36, 64); err != nil {
		return fmt.Errorf("the cluster returned %q for the id of token %s", answer.ID, name)
	}
	warning := c.pinWarning(ctx, name, t)
	if err := c.show(issued{name, t.String(), warning}, func(w io.Writer) { fmt.Fprintln(w, t) }); err != nil {
		return err
	}
	c.say(fmt.Sprintf("%s. The token is shown only this once. To use it: export %s=qt1.%s…", about, token.Env, answer.ID))
	if warning != "" {
		c.say("warning: " + warning)
	}
	return nil
}

func tokenPath(name string) string { return "/v1/tokens/" + url.PathEscape(name) }

const pinlessFlag = "no-pin"

func addPinless(cmd *cobra.Command, pinless *bool) {
	cmd.Flags().BoolVar(pinless, pinlessFlag, false,
		"leave out the pin of the cluster's key, for a load balancer that terminates TLS with its own certificate")
}

func (c *cli) tokenNew() *cobra.Command {
	var pinless bool
	cmd := &cobra.Command{
		Use:   "new NAME [RIGHT...]",
		Short: "Create an access token, and print it",
		Long:  "Create an access token, and print it. If you name no permissions, it gets use:*, which is what applications need. See quiesce token --help for permissions.",
		Example: `  quiesce --key /etc/quiesce/cluster.key token new ada admin:*
  quiesce token new shop
  quiesce token new shop use:shop read:*`,
		Args:              takes(cobra.MinimumNArgs(1)),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			rights := args[1:]
			if len(rights) == 0 {
				rights = []string{access.Right{Level: access.Use, Name: access.All}.String()}
			}
			if err := checkRights(rights, true); err != nil {
				return err
			}
			t, hash, err := c.drawSecret(pinless)
			if err != nil {
				return err
			}
			ask := api.NewToken{Name: args[0], Rights: rights, Hash: hash, ClusterKey: keyOfToken(t)}
			var made api.TokenVersion
			if err := c.post(cmd.Context(), "/v1/tokens", ask, &made); err != nil {
				return err
			}
			return c.issue(cmd.Context(), args[0], t, made, fmt.Sprintf("token %s has %s", args[0], strings.Join(rights, ", ")))
		},
	}
	addPinless(cmd, &pinless)
	return cmd
}

func (c *cli) tokenLs() *cobra.Command {
	return ls(c, listing{short: "List the tokens and their permissions", path: "/v1/tokens"},
		func(l *api.Tokens) (*api.Page, *[]api.Token) { return &l.Page, &l.Tokens },
		func(w io.Writer, tokens []api.Token) {
			t := &table{head: []string{"NAME", "RIGHTS", "CREATED", "ID", "CLUSTER KEY"}}
			for _, one := range tokens {
				t.add(one.Name, strings.Join(one.Rights, ", "), one.Created.Format(time.DateOnly), one.ID, strings.Join(keysOfSecrets(one), ", "))
			}
			t.write(w)
		})
}

func (c *cli) tokenShow() *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a token without its secret",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var t api.Token
			if err := c.call(cmd.Context(), http.MethodGet, tokenPath(args[0]), nil, &t); err != nil {
				return err
			}
			return c.show(t, func(w io.Writer) { writeToken(w, t) })
		},
	}
}

func writeToken(w io.Writer, t api.Token) {
	about := &table{}
	about.add("token", t.Name)
	about.add("id", t.ID)
	about.add("rights", strings.Join(t.Rights, ", "))
	about.add("created", t.Created.Format(time.RFC3339))
	about.write(w)
	if len(t.Secrets) > 1 {
		newest := t.Secrets[len(t.Secrets)-1]
		fmt.Fprintf(w, "\nrenewed at %s; the former secret still works until quiesce token renew %s --finish\n",
			newest.Created.Format(time.RFC3339), argument(t.Name))
	}
}

// tokenRights returns a command that changes the rights of a token.
func (c *cli) tokenRights(verb, short string, change func(have, asked []string) ([]string, error)) *cobra.Command {
	return &cobra.Command{
		Use:   verb + " NAME RIGHT...",
		Short: short,
		Args:  takes(cobra.MinimumNArgs(2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkRights(args[1:], verb == "allow"); err != nil {
				return err
			}
			var t api.Token
			if err := c.call(cmd.Context(), http.MethodGet, tokenPath(args[0]), nil, &t); err != nil {
				return err
			}
			rights, err := change(t.Rights, args[1:])
			if err != nil {
				return fmt.Errorf("token %s has %s: %w", t.Name, strings.Join(t.Rights, ", "), err)
			}
			t.Rights = rights
			if err := c.putRights(cmd.Context(), &t); err != nil {
				return err
			}
			return c.show(t, func(w io.Writer) { fmt.Fprintf(w, "token %s now has %s\n", t.Name, strings.Join(t.Rights, ", ")) })
		},
	}
}

// checkRights refuses invalid rights. It also refuses new rights that are valid, but hardly cover what was meant.
func checkRights(rights []string, areNew bool) error {
	if _, err := access.ParseAll(rights); err != nil {
		return usage("%w", err)
	}
	for _, right := range rights {
		switch _, name, _ := strings.Cut(right, ":"); {
		case areNew && strings.Contains(name, ","):
			return usage("%q is one right, for the name %q: separate rights by spaces", right, name)
		case areNew && strings.HasSuffix(name, "/"):
			return usage("%q does not cover %q: leave out the last slash", right, name+"x")
		}
	}
	return nil
}

func allow(have, asked []string) ([]string, error) {
	for _, right := range asked {
		if !slices.Contains(have, right) {
			have = append(have, right)
		}
	}
	return have, nil
}

// deny removes rights that the token has in exactly this form. Removing a part of a wider right would need a list of
// exceptions.
func deny(have, asked []string) ([]string, error) {
	have = slices.Clone(have)
	for _, right := range asked {
		at := slices.Index(have, right)
		if at < 0 {
			return nil, advise(errors.New(right+" is none of them"), "name a right as the token has it")
		}
		have = slices.Delete(have, at, at+1)
	}
	if len(have) == 0 {
		return nil, advise(errors.New("nothing would be left"), "allow something else first, or revoke the token with quiesce token rm")
	}
	return have, nil
}

// putRights stores the rights of a token, unless they were changed since they were read.
func (c *cli) putRights(ctx context.Context, t *api.Token) error {
	rights, err := json.Marshal(api.SetTokenRights{Rights: t.Rights})
	if err != nil {
		return err
	}
	var answer api.BatchAnswer
	op := api.BatchOp{Op: api.OpSetTokenRights, ID: t.Name, IfMatch: t.Version, Body: rights}
	if err := c.post(ctx, "/v1/batch", api.Batch{Ops: []api.BatchOp{op}}, &answer); err != nil {
		return err
	}
	if len(answer.Results) != 1 {
		return fmt.Errorf("the cluster returned %d results for one operation", len(answer.Results))
	}
	if p := answer.Results[0].Problem; p != nil {
		return &client.Error{Code: p.Code, Status: p.Status, Detail: p.Detail, Faults: p.Faults}
	}
	var now api.TokenVersion
	if err := json.Unmarshal(answer.Results[0].Body, &now); err != nil {
		return fmt.Errorf("rights of token %s: %w", t.Name, err)
	}
	t.Version, t.Index = now.Version, answer.Results[0].Index
	return nil
}

func (c *cli) tokenRenew() *cobra.Command {
	var finish, pinless bool
	cmd := &cobra.Command{
		Use:   "renew NAME",
		Short: "Give a token a new secret; it keeps its permissions, sessions and locks",
		Example: `  quiesce token renew shop             # give the new token to the application
  quiesce token renew shop --finish    # the former secret ends`,
		Args: takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if finish {
				if err := c.post(cmd.Context(), tokenPath(args[0])+"/end-secret", nil, nil); err != nil {
					return err
				}
				c.warnOfPreviousSecret(cmd.Context(), args[0])
				return c.done("only the newest secret of token %s works now", args[0])
			}
			t, hash, err := c.drawSecret(pinless)
			if err != nil {
				return err
			}
			ask := api.RenewToken{Hash: hash, ClusterKey: keyOfToken(t)}
			var renewed api.TokenVersion
			if err := c.post(cmd.Context(), tokenPath(args[0])+"/renew", ask, &renewed); err != nil {
				return err
			}
			return c.issue(cmd.Context(), args[0], t, renewed, fmt.Sprintf("the former secret works until quiesce token renew %s --finish", argument(args[0])))
		},
	}
	cmd.Flags().BoolVar(&finish, "finish", false, "revoke the previous secret, once every client has the new one")
	addPinless(cmd, &pinless)
	cmd.MarkFlagsMutuallyExclusive("finish", pinlessFlag)
	return cmd
}

// warnOfPreviousSecret only warns, because a leaked secret must be revoked even while it is in use.
func (c *cli) warnOfPreviousSecret(ctx context.Context, name string) {
	var cluster api.Cluster
	if err := c.call(ctx, http.MethodGet, "/v1/cluster", nil, &cluster); err != nil {
		return // the renewal is finished all the same
	}

	for _, t := range cluster.OutdatedTokens {
		if t.Name == name {
			c.say(fmt.Sprintf("warning: a client used the previous secret %s ago. Without the new one, it loses its locks and instances", span(t.AgeMs)))
		}
	}
}

func (c *cli) tokenRm() *cobra.Command {
	return &cobra.Command{
		Use:   "rm NAME",
		Short: "Revoke a token at once; its sessions end when their leases expire",
		Args:  takes(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := c.call(cmd.Context(), http.MethodDelete, tokenPath(args[0]), nil, nil); err != nil {
				return err
			}
			return c.done("token %s is revoked", args[0])
		},
	}
}

func (c *cli) tokenTest() *cobra.Command {
	return &cobra.Command{
		Use:   "test NAME METHOD PATH [OBJECT]",
		Short: "Say whether a token may send a request, and why",
		Long: `Say whether a token may send a request, and why. OBJECT is the lock, service, mapping, source or target that the
request is about. The exit code is ` + fmt.Sprint(exitForbidden) + ` if the token may not.`,
		Example: "  quiesce token test shop POST /v1/locks/acquire pay/7",
		Args:    takes(cobra.RangeArgs(3, 4)),
		RunE: func(cmd *cobra.Command, args []string) error {
			asked := api.TestToken{Method: strings.ToUpper(args[1]), Path: args[2]}
			if len(args) == 4 {
				asked.Name = args[3]
			}
			var verdict api.TokenVerdict
			if err := c.post(cmd.Context(), tokenPath(args[0])+"/test", asked, &verdict); err != nil {
				return err
			}
			answer := "no"
			if verdict.Allowed {
				answer = "yes"
			}
			if err := c.show(verdict, func(w io.Writer) { fmt.Fprintf(w, "%s: %s\n", answer, plain(verdict.Reason)) }); err != nil {
				return err
			}
			if !verdict.Allowed {
				return silently(exitForbidden)
			}
			return nil
		},
	}
}

package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/text"
)

// formerKeys is what a cache has left in Redis.
type formerKeys struct {
	api.FormerKeys
	whyStay string // empty if they can be removed
}

func (f formerKeys) String() string { return strings.Join(f.Templates, ", ") + " in " + f.Target }

// findFormerKeys returns those of all caches. With allOwned, the user has said that no other program has such keys.
func (c *cli) findFormerKeys(ctx context.Context, allOwned bool) (found []formerKeys, err error) {
	var all api.Caches
	if err := c.call(ctx, http.MethodGet, "/v1/caches", nil, &all); err != nil || len(all.FormerKeys) == 0 {
		return nil, err
	}
	var targets api.Targets
	if err := c.call(ctx, http.MethodGet, "/v1/targets", nil, &targets); err != nil {
		return nil, err
	}
	for _, former := range all.FormerKeys {
		f := formerKeys{FormerKeys: former}
		switch {
		case !f.Owned && !allOwned:
			f.whyStay = "other programs may have such keys"
		case !slices.ContainsFunc(targets.Targets, func(s api.Server) bool { return s.Name == f.Target && s.Reachable }):
			f.whyStay = "that Redis cannot be reached"
		}
		found = append(found, f)
	}
	return found, nil
}

func (c *cli) removeFormerKeysOf(ctx context.Context, name string, allOwned bool) error {
	all, err := c.findFormerKeys(ctx, allOwned)
	if err != nil {
		return err
	}
	return c.removeFormerKeys(ctx, slices.DeleteFunc(all, func(f formerKeys) bool { return f.Cache != name }))
}

func (c *cli) removeFormerKeys(ctx context.Context, all []formerKeys) error {
	removed := map[string]bool{} // one cleanup ends all records with the same templates
	for _, f := range all {
		if f.whyStay != "" {
			c.step("keys", "the former keys %s stay, because %s; quiesce cache status says how to remove them", f, f.whyStay)
			continue
		}
		id := f.Cache + " " + f.String()
		if removed[id] {
			continue
		}
		removed[id] = true
		ask := api.NewCleanup{Target: f.Target, Patterns: f.Patterns, Mapping: f.Cache, Templates: f.Templates, Reason: "former keys of " + f.Cache}
		done, err := c.runCleanup(ctx, ask, nil)
		if err != nil && (silent(err) || ctx.Err() != nil) {
			return fmt.Errorf("the former keys %s: %w", f, err)
		}
		if err != nil { // the account may have lost its right to them, which must not hold up the rest
			c.step("warning", "the former keys %s stay: %s", f, sentenceOf(err))
			continue
		}
		c.step("keys", "removed %s %s", text.Count(done.Removed, "former key"), f)
	}
	return nil
}

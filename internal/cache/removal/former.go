package removal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// FormerKeys is what a cache has left in Redis.
type FormerKeys struct {
	api.FormerKeys
	WhyStay string // empty if they can be removed
}

func (f FormerKeys) String() string { return strings.Join(f.Templates, ", ") + " in " + f.Target }

// Cleanup returns the request that removes the keys.
func (f FormerKeys) Cleanup() api.NewCleanup {
	return api.NewCleanup{Target: f.Target, Patterns: f.Patterns, Mapping: f.Cache, Templates: f.Templates, Reason: "former keys of " + f.Cache}
}

// FindFormerKeys returns the former keys of all caches. With allOwned, the user has said that no other program has such keys.
func (r Remover) FindFormerKeys(ctx context.Context, allOwned bool) (found []FormerKeys, err error) {
	var all api.Caches
	if err := r.Call(ctx, http.MethodGet, "/v1/caches", nil, &all); err != nil || len(all.FormerKeys) == 0 {
		return nil, err
	}
	var targets api.Targets
	if err := r.Call(ctx, http.MethodGet, "/v1/targets", nil, &targets); err != nil {
		return nil, err
	}
	return JudgeFormerKeys(all.FormerKeys, targets, allOwned), nil
}

// JudgeFormerKeys decides which former keys must stay.
func JudgeFormerKeys(all []api.FormerKeys, targets api.Targets, allOwned bool) (found []FormerKeys) {
	for _, former := range all {
		f := FormerKeys{FormerKeys: former}
		switch {
		case !f.Owned && !allOwned:
			f.WhyStay = "other programs may have such keys"
		case !slices.ContainsFunc(targets.Targets, func(s api.Server) bool { return s.Name == f.Target && s.Reachable }):
			f.WhyStay = "that Redis cannot be reached"
		}
		found = append(found, f)
	}
	return found
}

func (r Remover) formerKeysOf(ctx context.Context, asked Request) ([]FormerKeys, error) {
	all, err := r.FindFormerKeys(ctx, asked.AllOwned)
	return slices.DeleteFunc(all, func(f FormerKeys) bool { return f.Cache != asked.Name }), err
}

func (r Remover) reportStaying(f FormerKeys) {
	why := cmp.Or(f.WhyStay, "their cleanup was refused or has failed")
	r.Step("keys", "the former keys %s stay, because %s; quiesce cache status says how to remove them", f, why)
}

// RemoveFormerKeys removes the former keys that can be removed. run starts a cleanup, and returns it when it has ended.
func (r Remover) RemoveFormerKeys(ctx context.Context, all []FormerKeys, run func(api.NewCleanup) (api.Cleanup, error)) error {
	removed := map[string]bool{} // one cleanup ends all records with the same templates
	for _, f := range all {
		if f.WhyStay != "" {
			r.reportStaying(f)
			continue
		}

		id := f.Cache + " " + f.String()
		if removed[id] {
			continue
		}
		removed[id] = true

		done, err := run(f.Cleanup())
		_, hasFailed := errors.AsType[*FailedError](err)
		switch {
		case err == nil:
			r.Step("keys", "removed %s %s", text.Count(done.Removed, "former key"), f)
		case !hasFailed && (ctx.Err() != nil || r.IsUnanswered(err)):
			return fmt.Errorf("the former keys %s: %w", f, err)
		default: // the account may have lost its right to them, which must not hold up the rest
			r.Step("warning", "the former keys %s stay: %s", f, r.Describe(err))
		}
	}
	return nil
}

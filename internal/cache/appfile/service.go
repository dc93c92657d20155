package appfile

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// Service is the entry of a service.
type Service struct {
	Entry
	Request api.PutService
}

// serviceEntry takes the flags of quiesce service set.
type serviceEntry struct {
	Replicas       int            `json:"replicas"`
	MaxUnavailable string         `json:"max_unavailable"`
	MinAvailable   string         `json:"min_available"`
	MinReady       *time.Duration `json:"min_ready"`
	RestartWait    *time.Duration `json:"restart_wait"`
	LostWait       *time.Duration `json:"lost_wait"`
	DependsOn      []string       `json:"depends_on"`

	CleanupTarget  string        `json:"cleanup_target"`
	CleanupPattern []string      `json:"cleanup_pattern"`
	CleanupDelay   time.Duration `json:"cleanup_delay"`
	NoCleanup      bool          `json:"no_cleanup"`

	// Operators switch these at run time, so they stay as they are unless the entry has them.
	ReadOnly *bool `json:"read_only"`
	Freeze   *bool `json:"freeze"`
}

func (e serviceEntry) request(r *reading) api.PutService {
	r.excludes("max_unavailable", "min_available")
	r.require(e.Replicas >= 0 && e.Replicas <= fsm.ReplicasMax, "replicas", "must be between 0 and %d", fsm.ReplicasMax)
	put := api.PutService{Replicas: uint32(max(0, e.Replicas)), ReadOnly: e.ReadOnly, Freeze: e.Freeze, Cleanup: e.cleanup(r),
		MinReadyMs: r.wait("min_ready", e.MinReady), RestartWaitMs: r.wait("restart_wait", e.RestartWait), LostWaitMs: r.wait("lost_wait", e.LostWait)}
	put.MaxUnavailable, put.MaxUnavailablePercent = r.budget("max_unavailable", e.MaxUnavailable)
	put.MinAvailable, put.MinAvailablePercent = r.budget("min_available", e.MinAvailable)
	for _, name := range e.DependsOn {
		if name != "" {
			r.require(mapping.ValidName(name), "depends_on", nameRule)
			put.DependsOn = append(put.DependsOn, name)
		}
	}
	r.require(len(put.DependsOn) <= fsm.DependsOnMax, "depends_on", "may name at most %d services", fsm.DependsOnMax)
	return put
}

func (r *reading) wait(name string, d *time.Duration) *uint64 {
	if d == nil {
		return nil
	}
	const longest = fsm.ReplacementWaitMaxMs * time.Millisecond
	r.require(*d >= 0 && *d <= longest, name, "must be between 0 and %v", longest)
	return new(uint64(d.Milliseconds()))
}

func (r *reading) budget(name, written string) (count, percent uint32) {
	if !r.has(name) {
		return 0, 0
	}
	digits, isPercent := strings.CutSuffix(written, "%")
	n, err := strconv.ParseUint(digits, 10, 32)
	limit := uint64(fsm.ReplicasMax)
	if isPercent {
		limit = 100
	}
	r.require(err == nil && n >= 1 && n <= limit, name, "must be a number from 1 to %d, or a percentage up to 100%%", fsm.ReplicasMax)
	if isPercent {
		return 0, uint32(n)
	}
	return uint32(n), 0
}

func (e serviceEntry) cleanup(r *reading) *api.ServiceCleanup {
	if e.NoCleanup {
		r.excludes("no_cleanup", "cleanup_target", "cleanup_pattern", "cleanup_delay")
	}
	if e.CleanupTarget == "" && len(e.CleanupPattern) == 0 && e.CleanupDelay == 0 {
		return nil
	}
	const longest = fsm.CleanupDelayMaxMs * time.Millisecond
	patterns := len(e.CleanupPattern)
	r.require(e.CleanupTarget != "", "cleanup_target", "must name the Redis server whose keys are removed")
	r.require(patterns >= 1 && patterns <= fsm.CleanupPatternsMax, "cleanup_pattern", "needs 1 to %d patterns", fsm.CleanupPatternsMax)
	r.require(e.CleanupDelay >= 0 && e.CleanupDelay <= longest, "cleanup_delay", "must be between 0 and %v", longest)
	for _, pattern := range e.CleanupPattern {
		literal := strings.IndexAny(pattern+"*", `*?[\`)
		r.require(literal >= api.PatternLiteralMin && len(pattern) <= api.PatternBytesMax, "cleanup_pattern",
			"a pattern must begin with at least %d literal bytes, and have at most %d", api.PatternLiteralMin, api.PatternBytesMax)
		r.require(!strings.HasPrefix(pattern, "qg:"), "cleanup_pattern", "names the keys of Quiesce itself")
	}
	return &api.ServiceCleanup{Target: e.CleanupTarget, Patterns: e.CleanupPattern, DelayMs: uint64(e.CleanupDelay.Milliseconds())}
}

// Changes describes each setting in which the entry differs from a service.
func (s Service) Changes(present api.Service) (changes []string) {
	was := serviceSettings(requestOf(present))
	is := serviceSettings(s.Request)
	if on := s.Request.ReadOnly; on != nil {
		was["read_only"] = present.ReadOnly
		is["read_only"] = *on
	}
	if on := s.Request.Freeze; on != nil {
		was["freeze"] = present.Freeze
		is["freeze"] = *on
	}

	all := maps.Clone(was)
	maps.Copy(all, is)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		from := settingText(was[name])
		to := settingText(is[name])
		switch {
		case from == to:
		case present.Name == "": // it is new
			changes = append(changes, name+": "+to)
		default:
			changes = append(changes, fmt.Sprintf("%s: from %s to %s", name, from, to))
		}
	}
	return changes
}

func settingText(value any) string {
	if value == nil {
		return "the default"
	}
	text, _ := json.Marshal(value) // it is a text, a number or a list of texts
	return strings.Trim(string(text), `"`)
}

func requestOf(s api.Service) api.PutService {
	return api.PutService{Replicas: s.Replicas, MaxUnavailable: s.MaxUnavailable, MaxUnavailablePercent: s.MaxUnavailablePercent,
		MinAvailable: s.MinAvailable, MinAvailablePercent: s.MinAvailablePercent, MinReadyMs: &s.MinReadyMs, RestartWaitMs: &s.RestartWaitMs,
		LostWaitMs: &s.LostWaitMs, DependsOn: s.DependsOn, Cleanup: s.Cleanup}
}

// serviceSettings returns those settings of a request that differ from their defaults, as an entry has them.
func serviceSettings(p api.PutService) map[string]any {
	out := map[string]any{}
	set := func(name string, differs bool, value any) {
		if differs {
			out[name] = value
		}
	}
	wait := func(name string, ms *uint64, usual uint64) {
		ms = cmp.Or(ms, &usual)
		set(name, *ms != usual, durationText(int64(*ms)))
	}

	set("replicas", p.Replicas > 0, p.Replicas)
	set("max_unavailable", p.MaxUnavailable > fsm.MaxUnavailableDefault, p.MaxUnavailable)
	set("max_unavailable", p.MaxUnavailablePercent > 0, fmt.Sprint(p.MaxUnavailablePercent, "%"))
	set("min_available", p.MinAvailable > 0, p.MinAvailable)
	set("min_available", p.MinAvailablePercent > 0, fmt.Sprint(p.MinAvailablePercent, "%"))
	set("depends_on", len(p.DependsOn) > 0, slices.Compact(slices.Sorted(slices.Values(p.DependsOn))))
	wait("min_ready", p.MinReadyMs, api.MinReadyDefaultMs)
	wait("restart_wait", p.RestartWaitMs, api.RestartWaitDefaultMs)
	wait("lost_wait", p.LostWaitMs, api.LostWaitDefaultMs)

	if c := p.Cleanup; c != nil {
		out["cleanup_target"] = c.Target
		out["cleanup_pattern"] = c.Patterns
		wait("cleanup_delay", &c.DelayMs, 0)
	}
	return out
}

// InOrder returns the services so that each comes after those that it depends on, or an error if that is impossible. present has
// the services of the cluster, whose dependencies count unless an entry replaces them.
func InOrder(services []Service, present []api.Service) (ordered []Service, err error) {
	needs := map[string][]string{}
	for _, s := range present {
		needs[s.Name] = s.DependsOn
	}
	entries := map[string]Service{}
	for _, s := range services {
		needs[s.Name] = s.Request.DependsOn
		entries[s.Name] = s
	}

	done := map[string]bool{}
	var visit func(path []string) (cycle []string)
	visit = func(path []string) []string {
		name := path[len(path)-1]
		if slices.Index(path, name) < len(path)-1 {
			return path
		}
		if done[name] {
			return nil
		}

		for _, needed := range needs[name] {
			if cycle := visit(append(path, needed)); cycle != nil {
				return cycle
			}
		}

		done[name] = true
		if s, declared := entries[name]; declared {
			ordered = append(ordered, s)
		}
		return nil
	}

	for _, s := range services {
		if cycle := visit([]string{s.Name}); cycle != nil {
			return nil, fmt.Errorf("%s: depends_on is circular: %s", s.Place, strings.Join(cycle, " needs "))
		}
	}
	return ordered, nil
}

package page

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/cluster/access"
)

// cache shows what a cache holds, where, and what keeps it from being right.
func cache(r *reader) data {
	name, spec := r.query.Get("name"), specOfScreen(r)
	if spec == nil {
		return nil
	}

	why := r.why("cache", name)
	status := ask[api.Cache](r, cachePath(name), nil)
	if status != nil && why != nil && r.permissions.cover(access.Operate, name) {
		why.Next = cmp.Or(adviceOnReason[status.Reason], why.Next)
	}

	latest := read[api.Reconciliations](r, "/v1/reconciliations", "mapping", name, "limit", recentMax)
	out := data{"Spec": spec, "Fields": keyFields(r, spec), "Why": why, "Reconciliations": latest}
	if latest != nil && len(latest.Reconciliations) > 0 {
		out["Latest"] = latest.Reconciliations[0] // while it is unfinished, no other can start
	}
	out["File"] = fileOf(r, name)
	out["Table"] = tableName(spec)
	out["IsRemoving"] = status != nil && status.Reason == api.CacheRemoving
	if status != nil && status.Note != "" { // former keys always have a note, and the list of all caches may be long
		out["FormerKeys"] = formerKeysOf(ask[api.Caches](r, "/v1/caches", nil), name)
	}
	out["Migrated"] = status != nil && status.Reason == api.CacheTableChanged && spec.Mode != "invalidate"
	if history := ask[api.CacheHistory](r, cachePath(name)+"/history", nil); history != nil {
		out["Charts"] = chartsOf(*history)
	}

	stats := ask[api.OutboxStats](r, "/v1/outbox/stats", nil)
	if stats == nil {
		return out
	}
	out["Pauses"] = pausesOf(r, name, spec, stats.Pauses)
	out["Paused"] = slices.ContainsFunc(stats.Pauses, func(p api.OutboxPause) bool { return p.Mapping == name })

	i := slices.IndexFunc(stats.Mappings, func(m api.MappingOutbox) bool { return m.Mapping == name })
	if i < 0 {
		return out
	}
	outbox := stats.Mappings[i]
	out["Outbox"] = outbox
	if outbox.Cache != nil && spec.Way == "" {
		spec.Way = outbox.Cache.Way
	}

	if outbox.Dead > 0 {
		version := fmt.Sprint(outbox.Dead, outbox.Failed, outbox.DeadBy)
		dead, err := recall[api.DeadLetters](r, link("/v1/outbox/dead", "mapping", name, "limit", recentMax), version)
		switch {
		case err == nil:
			out["Dead"] = dead
		case statusOf(err) == http.StatusForbidden:
			out["NoDead"] = "To see which rows these are, a token needs the right operate:" + name + "."
		default:
			out["NoDead"] = words(err)
		}
	}
	return out
}

// nameDeadRow adds a row to the explanation of a cache that differs by dead letters, if the token may see rows. why may be nil.
func nameDeadRow(r *reader, cache api.Cache, why *api.Why) {
	if why == nil || cache.Reason != api.CacheDeadLetters {
		return
	}
	letters, err := recall[api.DeadLetters](r, link("/v1/outbox/dead", "mapping", cache.Name, "limit", "1"), cache.Why)
	if err != nil || len(letters.Dead) == 0 {
		return
	}
	first := letters.Dead[0]
	example := fmt.Sprintf("For example, the row with the key %s: %s.", strings.Join(first.PK, ", "), cmp.Or(first.Detail, first.Failure))
	why.Children = slices.Insert(why.Children, 0, api.Why{Text: example})
}

// fileOf returns the name of the file that declares a cache, or "".
func fileOf(r *reader, name string) string {
	if found := read[api.Mapping](r, "/v1/mappings/"+segment(name)); found != nil {
		return found.File
	}
	return ""
}

// deadLetters is audited, so it does not follow changes.
func deadLetters(r *reader) data {
	r.still = true
	if specOfScreen(r) == nil {
		return nil
	}
	dead := read[api.DeadLetters](r, "/v1/outbox/dead", "mapping", r.query.Get("name"), "limit", rowsMax, "cursor", r.query.Get("cursor"))
	return data{"Dead": dead}
}

// servers makes every node ask every server, which can take seconds. So it is not a part of another screen.
func servers(r *reader) data {
	return data{"Sources": read[api.Sources](r, "/v1/sources"), "Targets": read[api.Targets](r, "/v1/targets")}
}

// pause is a pause that holds up a cache.
type pause struct {
	api.OutboxPause
	What string
	By   string // empty if the viewer may not read the audit log, or if that no longer has the entry
}

func pausesOf(r *reader, name string, spec *api.MappingSpec, all []api.OutboxPause) (pauses []pause) {
	for _, p := range all {
		var what, subject string
		switch {
		case p.All:
			what, subject = "The deliveries of all caches are paused", "all"
		case p.Mapping == name:
			what, subject = "The deliveries of this cache are paused", "mapping "+name
		case p.Target != "" && p.Target == spec.Target:
			what, subject = "All deliveries to "+p.Target+" are paused", "target "+p.Target
		case p.Source != "" && (p.Source == spec.Source || slices.Contains(spec.Sources, p.Source)):
			what, subject = "Reading the changes of "+p.Source+" is paused", "source "+p.Source
		default:
			continue
		}
		pauses = append(pauses, pause{p, what, pausedBy(r, subject, p.Index)})
	}
	return pauses
}

// pausedBy returns who made a pause, as the audit log has it.
func pausedBy(r *reader, subject string, index uint64) string {
	audit, err := recall[api.Audit](r, link("/v1/audit", "prefix", subject, "limit", rowsMax), fmt.Sprint(index))
	if err != nil {
		return ""
	}
	for _, entry := range audit.Entries {
		if entry.Action == api.OpPauseOutbox && entry.Subject == subject {
			return entry.Token
		}
	}
	return ""
}

// specOfScreen returns the mapping that the screen's query names, or nil after a failure.
func specOfScreen(r *reader) *api.MappingSpec {
	found := read[api.Mapping](r, "/v1/mappings/"+segment(r.query.Get("name")))
	if found == nil {
		return nil
	}
	return decodeSpec(r, found.Spec)
}

func decodeSpec(r *reader, raw json.RawMessage) *api.MappingSpec {
	spec := &api.MappingSpec{}
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber() // the numbers of conditions keep their digits
	if err := decoder.Decode(spec); err != nil {
		r.note("The specification of the cache cannot be read: " + err.Error())
		return nil
	}
	return spec
}

// field is an input for one key column.
type field struct{ Column, Value string }

// keyFields returns the key columns of a mapping with the values of the screen's query.
func keyFields(r *reader, spec *api.MappingSpec) (fields []field) {
	if spec == nil {
		return nil
	}
	columns := spec.KeyColumns
	if len(columns) == 0 {
		columns = spec.PrimaryKey
	}
	values := append(r.query["pk"], make([]string, len(columns))...)
	for i, column := range columns {
		fields = append(fields, field{column, values[i]})
	}
	return fields
}

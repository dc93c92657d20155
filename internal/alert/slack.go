package alert

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Slack accepts one message a second, and advises at most 4,000 characters.
const (
	slackEvery    = time.Second
	slackNamesMax = 40
)

// slackEscapes has the characters with which Slack begins links and mentions.
var slackEscapes = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// slackMessageOf turns formatting off, because a server's error may have backticks and asterisks.
func slackMessageOf(n Notice) map[string]any {
	text := fmt.Sprintf("Quiesce %s: %s", n.Cluster, n.Text)
	if len(n.others) > 0 {
		text += "\nAlso affected: " + strings.Join(n.others[:min(len(n.others), slackNamesMax)], ", ")
	}
	if more := len(n.others) - slackNamesMax; more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return map[string]any{"text": slackEscapes.Replace(text), "mrkdwn": false}
}

// byCause joins the conditions of one kind and cause into one, which has the figures of the cache that has waited longest.
// So an outage begins with its first cache and ends with its last, however many it holds up.
func (t *teller) byCause(now map[subject]Notice) map[subject]Notice {
	// A cache that a failing server holds up is listed even if it has only just fallen behind.
	maps.DeleteFunc(now, func(_ subject, n Notice) bool { return t.isTooBrief(n) && n.Incident == nil })
	longestFirst := func(a, b Notice) int { return cmp.Or(cmp.Compare(b.LagMs, a.LagMs), cmp.Compare(a.Mapping, b.Mapping)) }

	groups := map[subject]Notice{}
	for _, n := range slices.SortedFunc(maps.Values(now), longestFirst) {
		n.group = t.groupOf(n)
		s := subject{n.Kind, n.group}
		if first, exists := groups[s]; exists {
			first.others = append(first.others, n.Mapping)
			n = first
		}
		groups[s] = n
	}

	// A group is not resolved because its caches have moved to another cause.
	for s, had := range t.told {
		holds := func(name string) bool { return now[subject{s.kind, name}].State == Firing }
		if _, exists := groups[s]; !exists && (holds(had.Mapping) || slices.ContainsFunc(had.others, holds)) {
			groups[s] = had.Notice
		}
	}
	return groups
}

// groupOf returns the cause of a condition. A cache that catches up after an outage stays in the group of that outage.
func (t *teller) groupOf(n Notice) string {
	if n.Mapping == "" { // a service or a source is its own cause
		return n.subject().name
	}
	if x := n.Incident; x != nil {
		return x.Kind + " " + x.Server
	}
	for s, had := range t.told {
		if s.kind == n.Kind && had.covers(n.Mapping) {
			return had.group
		}
	}
	if n.Kind == Need && n.Cause != "" { // such as a flushed Redis, which concerns all its caches at once
		return "cause " + n.Cause
	}
	return "cache " + n.Mapping
}

// covers reports whether a notice is about a cache.
func (n Notice) covers(name string) bool { return n.Mapping == name || slices.Contains(n.others, name) }

package page

import (
	"net/url"
	"slices"
	"time"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// showPresentSettings fills the form of a change with the settings that the cache has. It reports whether it could read them.
func showPresentSettings(r *reader, table *api.Table) bool {
	present := read[api.Mapping](r, "/v1/mappings/"+segment(r.query.Get("name")))
	if present == nil {
		return false
	}
	spec := decodeSpec(r, present.Spec)
	if spec == nil {
		return false
	}
	r.query.Set("way", spec.Way)
	r.query.Set("target", spec.Target)
	r.query.Set("encoding", spec.Encoding)
	if spec.TTLMs > 0 {
		r.query.Set("ttl", (time.Duration(spec.TTLMs) * time.Millisecond).String())
	}
	for _, column := range table.Columns {
		if slices.ContainsFunc(spec.Columns, func(c api.MappingColumn) bool { return c.Name == column.Name }) {
			r.query.Add("was_cached", column.Name)
		} else if slices.Contains(present.Excluded, column.Name) {
			r.query.Add("exclude", column.Name)
			r.query.Add("was_excluded", column.Name)
		}
	}
	return true
}

// showOwnership ticks the box owns_prefix as the plan has it. Only a change of that box declares something, because a tick that
// the viewer has merely left must not claim the keys of another template. spec may be nil.
func showOwnership(form url.Values, spec *api.MappingSpec) {
	for _, name := range []string{"owns_prefix", "was_owned"} {
		form.Del(name)
		if spec != nil && spec.OwnsPrefix {
			form.Set(name, "on")
		}
	}
}

// withheldColumns returns the columns that are cached only if the viewer names them: those that a plan leaves out unasked, and those
// that the form names already. spec may be nil.
func withheldColumns(table *api.Table, spec *api.MappingSpec, form url.Values) (names []string) {
	for _, column := range table.Columns {
		isLeftOut := spec != nil && !slices.ContainsFunc(spec.Columns, func(c api.MappingColumn) bool { return c.Name == column.Name })
		canBeCached := mapping.NewColumn(column.Name, column.Type, column.Nullable).Kind != mapping.KindUnsupported
		isWithheld := isLeftOut && canBeCached && !slices.Contains(form["exclude"], column.Name)
		if isWithheld || slices.Contains(form["include"], column.Name) {
			names = append(names, column.Name)
		}
	}
	return names
}

// What the viewer can do about a note, by its setting, and about an obstacle, by its code.
var (
	adviceOnSetting = map[string]string{
		"columns":     `You can choose the columns under "Settings".`,
		"repair":      `Afterwards, "Repair all rows" removes all of them gradually.`,
		"owns_prefix": `If you are sure, tick "No other program has keys of this form".`,
	}
	adviceOnObstacle = map[string]string{
		api.ObstacleNoMemory:    "Give Redis more memory, or leave out some columns below.",
		api.ObstacleKeysInUse:   `Choose another template of the keys below. To keep the present keys right instead, go back and choose "Adopt its keys".`,
		api.ObstacleKeysClaimed: "Check that the nodes have the right Redis, or choose another template of the keys below.",
	}
)

// adviceOnReason has the button of a cache's screen that does what the command in its status would do.
var adviceOnReason = map[string]string{
	api.CacheDeadLetters:    `Then press "Try dead letters again".`,
	api.CacheChangesMissed:  `Press "Repair all rows".`,
	api.CacheAwaitsApproval: "Look at the differences, and then decide with the buttons above.",
}

// inWordsOfThePage replaces the advice of a plan, which names flags, by advice that names controls.
func inWordsOfThePage(plan *api.CachePlan) {
	if plan == nil {
		return
	}
	plan.Notes = slices.DeleteFunc(plan.Notes, func(note api.CacheNote) bool { return note.Topic == "expiry" }) // the facts have it
	for i, note := range plan.Notes {
		if note.Topic == "changes" { // the facts use that word for changes of rows
			plan.Notes[i].Topic = "what is new"
		}
		if note.Setting != "" {
			plan.Notes[i].Text = joinPresent(". ", note.Fact, adviceOnSetting[note.Setting])
		}
		if note.Setting == "owns_prefix" && plan.Adopts { // its box has another label
			plan.Notes[i].Text = note.Fact + `. To avoid that question, tick "Every key of these templates is a cached row" if it is true.`
		}
	}
	for i, obstacle := range plan.Obstacles {
		if advice := adviceOnObstacle[obstacle.Code]; advice != "" {
			plan.Obstacles[i].Next = advice
		}
	}
}

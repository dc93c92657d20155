package plan

import "github.com/quiescehq/quiesce/internal/mapping"

// completeKeep splits a pattern under keep that is a list, and refuses a pattern that would not protect what it seems to. A pattern
// that the cache has already only gets a warning, so that the file which has declared the cache goes on working.
func (d *draft) completeKeep() error {
	var patterns []string
	for _, entry := range d.spec.Keep {
		items := d.spec.SplitKeep(entry)
		if limit := mapping.ListMax("keep"); len(items) > limit {
			return invalid("keep: has %d entries, at most %d are allowed", len(items), limit)
		}
		patterns = appendNew(patterns, items)
	}
	d.spec.Keep = patterns

	spellList := func(patterns []string) string {
		return d.spellOption("--keep", "keep", withoutEmpty(patterns)...) // an empty one would drop the present patterns
	}
	refusal, warnings := d.spec.CheckKeep(mapping.SpecOf(d.record.Spec), spellList)
	if refusal != "" {
		return invalid("%s", refusal)
	}
	for _, warning := range warnings {
		d.caution("%s", warning)
	}
	return nil
}

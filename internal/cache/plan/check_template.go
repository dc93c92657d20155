package plan

import (
	"context"
	"slices"
)

// refuseSourceCode refuses a new template that has the variables of a programming language, unless Redis has keys of literally that
// form, or the user has declared that it may have none. Such a cache would pass its barriers while the application's keys stay stale.
func (d *checking) refuseSourceCode(ctx context.Context) error {
	columns := d.spec.KeyColumnNames(columnsOf(d.table))
	for at, template := range d.spec.Templates() {
		meant, isCode := d.spec.MeantTemplate(template, columns)
		isPresent := d.old != nil && slices.Contains(d.old.Templates(), template)
		if !isCode || isPresent || slices.Contains(d.spec.MayBeAbsent, template) {
			continue
		}

		rule, err := Keys(d.spec, d.table)
		if err != nil {
			return invalid("the key %s has a variable of a programming language; write %s", template, meant)
		}
		found, _, err := d.Catalog.ExamineKeys(ctx, rule)
		if err != nil {
			return err
		}
		if at >= len(found) || found[at].Read == 0 {
			wayOut := "store one such key first"
			if d.adopt {
				wayOut = "list it under may_be_absent in a file"
			}
			return invalid("the key %s has a variable of a programming language, and no key of literally that form was found in Redis; "+
				"write %s (if the keys do have that form, %s)", template, meant, wayOut)
		}
	}
	return nil
}

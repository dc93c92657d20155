package plan

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/cache/adopt"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// examineTemplates warns of templates that match nothing. For an adoption it also chooses the type of the keys to remove, and
// the values to compare.
func (d *checking) examineTemplates(ctx context.Context) error {
	examinedBefore := d.sameKeys() && !d.adopt
	if d.spec.Mode != mapping.Invalidate || examinedBefore || len(d.spec.Templates()) == 0 {
		return nil
	}

	rule, err := Keys(d.spec, d.table)
	if err != nil {
		return err
	}
	found, whole, err := d.Catalog.ExamineKeys(ctx, rule)
	if err != nil {
		return err
	}
	if d.Saw != nil {
		d.Saw(d.spec, found)
	}

	hidesKeys := d.noRows || rule.HasSecretKey()
	hinted := hidesKeys // the hint names a key
	for _, t := range found {
		if doubt := t.Tally.Doubt(t.Text, !hidesKeys); doubt != "" {
			d.note("warning", "%s", doubt)
		}
		if t.Type != "" || !whole || slices.Contains(d.spec.MayBeAbsent, t.Text) {
			continue
		}

		warning := "Redis has no key " + t.Text + " now"
		if !hinted {
			warning = strings.TrimSuffix(warning+"; "+d.Catalog.SimilarKeys(ctx, rule, t.Text), "; ")
		}
		hinted = true
		d.note("warning", "%s", warning)
	}

	if d.adopt && !d.declaresValues {
		d.adoptType(found)
		d.adoptValues(found)
	}
	if d.adopt {
		d.noteValues(found)
		d.plan.LeavesOldKeys = d.leavesOldKeys(found, whole)
	}
	d.removesAnyType = d.adopt && d.spec.OnWrongType == "" && !slices.ContainsFunc(found, hasUnusualType)
	return nil
}

// leavesOldKeys reports whether a new template may have stale keys that nothing finds. A typed cache does not trust its values from
// before the adoption. whole says whether all keys of Redis were seen.
func (d *checking) leavesOldKeys(found []adopt.Template, whole bool) bool {
	if d.plan.InvalidatesExisting || d.plan.ChangesShards || d.changesCapture() {
		return false
	}
	return slices.ContainsFunc(found, func(t adopt.Template) bool {
		isNew := d.old == nil || !slices.Contains(d.old.Templates(), t.Text)
		mayHaveKeys := t.Read > t.Typed || (t.Read == 0 && !whole)
		return isNew && mayHaveKeys && !slices.Contains(d.spec.Compare, t.Text)
	})
}

// hasUnusualType reports whether the keys of a template are lists, sets or streams, which are seldom a cache.
func hasUnusualType(t adopt.Template) bool { return t.Type != "" && encodingsByType[t.Type] == "" }

// adoptType limits removals to one type if most keys of each template have that. If a template has no key yet, its type is unknown,
// which does not lift a limit that the cache has already.
func (d *checking) adoptType(found []adopt.Template) {
	var types []string
	for _, t := range found {
		isFormer := d.old != nil && slices.Contains(d.old.Templates(), t.Text)
		keepsFormerType := t.Type == "" && (isFormer || d.spec.OnWrongType != "")
		if !keepsFormerType && !slices.Contains(types, t.Type) {
			types = append(types, t.Type)
		}
	}
	if len(types) == 0 {
		return
	}

	encoding := encodingsByType[types[0]]
	if len(types) > 1 || encoding == "" || d.overwrite {
		d.spec.OnWrongType = "" // limitRemovals decides
		return
	}

	if d.old == nil || d.old.OnWrongType != "" {
		if len(d.spec.Compare) == 0 || d.spec.Encoding.Type() != types[0] {
			d.spec.Encoding = encoding
		}
		if d.spec.OnWrongType != mapping.WrongTypeIgnore {
			d.spec.OnWrongType = mapping.WrongTypeDead
		}
		d.note("types", "only keys of type %s are removed", types[0])
	}
}

// adoptValues has those templates compared whose values have the columns of the first one that can be read.
func (d *checking) adoptValues(found []adopt.Template) {
	s := &d.spec
	if len(s.Embed) > 0 || len(mapping.PrimaryKeyOf(columnsOf(d.table))) == 0 {
		return
	}

	for _, t := range found {
		columns := d.masked(t.Comparable(d.canCompare))
		hasOtherEncoding := s.Encoding != "" && s.Encoding != t.Encoding()
		if len(columns) == 0 || hasOtherEncoding {
			continue
		}
		if t.Sample.Dialect && d.wasUncompared(t.Text) {
			d.note("values", "those of %s could be compared, but have not been so far; to begin, remove the cache and adopt it again", t.Text)
			continue
		}

		if len(s.Compare) == 0 {
			s.Encoding = t.Encoding()
			s.Columns = columns
		}

		lacks := func(listed mapping.ColumnSpec) bool {
			return !slices.ContainsFunc(columns, func(c mapping.ColumnSpec) bool { return c.Name == listed.Name && c.As == listed.As })
		}
		if !slices.ContainsFunc(s.Columns, lacks) {
			s.Compare = appendNew(s.Compare, []string{t.Text})
		}
		if d.changesZone() && s.Compare[0] == t.Text {
			d.addLocalTimes(columns)
		}
	}

	for _, t := range found {
		d.adoptColumn(t)
	}
}

// adoptColumn has a template compared whose values are one column. A cache has one encoding, so whole rows take precedence.
func (d *checking) adoptColumn(t adopt.Template) {
	s := &d.spec
	if t.Column == nil || len(s.Compare) > 0 || s.Encoding == mapping.Hash {
		return
	}
	if d.wasUncompared(t.Text) || slices.Contains(d.exclude, t.Column.Name) {
		return
	}
	s.Encoding = mapping.String
	s.Columns = d.masked([]mapping.ColumnSpec{*t.Column})
	s.Compare = []string{t.Text}
}

// wasUncompared reports whether the cache has a template already, and does not compare it. If Quiesce has learned its format since,
// a member that the application computes would begin to cost right keys.
func (d *checking) wasUncompared(template string) bool {
	return d.old != nil && slices.Contains(d.old.Templates(), template) && !slices.Contains(d.old.Compare, template)
}

func (d *checking) addLocalTimes(columns []mapping.ColumnSpec) {
	for _, c := range columns {
		if isLocalTime(d.valueTables()[0].column(c.Name)) && !lists(d.spec.Columns, c.Name) {
			d.spec.Columns = append(d.spec.Columns, c)
		}
	}
}

// canCompare reports whether a column of the values should be compared. That it differs is no reason against that, unless a parent
// can explain the difference.
func (d *checking) canCompare(c forms.SampledColumn) bool {
	isAmbiguous := c.Differing > 0 && d.mayBeOfParent(c.Spec.Name)
	return c.Understood() && !isAmbiguous && !slices.Contains(d.exclude, c.Spec.Name)
}

// noteValues says what is compared and what is not, and all that the examined keys show against the cache.
func (d *checking) noteValues(found []adopt.Template) {
	s := d.spec
	var compared []string
	for _, c := range s.Columns {
		if !slices.Contains(s.IgnoreChanges, c.Name) {
			compared = append(compared, c.Name)
		}
	}
	if len(s.Compare) == 0 {
		d.note("values", "a node cannot compare them with their rows, so it only invalidates the keys of a changed row")
	} else {
		d.note("values", "those of %s are compared with the columns %s", strings.Join(s.Compare, ", "), strings.Join(compared, ", "))
	}

	for _, t := range found {
		if len(t.OtherTypes) > 0 && s.OnWrongType != "" {
			d.advise("warning", "overwrite", fmt.Sprintf("%d of %d examined keys %s have another type, such as %s, and are not removed",
				len(t.OtherTypes), t.Read, t.Text, t.OtherTypes[0]), "--overwrite removes keys of any type")
		}

		switch {
		case t.Denied:
			d.note("warning", "the account of target %s may not read the values of %s to examine them; "+
				"allow that with `ACL SETUSER NAME +getrange +hlen +hgetall`, and run this command again", s.Target, t.Text)
		case slices.Contains(s.Compare, t.Text):
			d.noteUncompared(t, compared)
			d.noteDifferences(t, compared)
		default:
			d.noteDifferences(t, nil)
		}
	}
}

func (d *checking) noteUncompared(t adopt.Template, compared []string) {
	var members []string
	for _, c := range t.Sample.Columns {
		if !slices.Contains(compared, c.Spec.Name) {
			members = append(members, c.Spec.Field())
		}
	}
	if !d.noRows { // their names come from Redis
		members = append(members, t.Sample.Others...)
	}
	if len(members) > 0 {
		d.note("values", "these fields of %s are not compared: %s", t.Text, text.List(members))
	}
	if unread := t.Read - t.Sample.Values; unread > 0 && t.Column == nil {
		d.note("values", "%d of %d examined keys %s belong to no existing row, and could not be compared", unread, t.Read, t.Text)
	}
}

func (d *checking) noteDifferences(t adopt.Template, compared []string) {
	var shifted, repaired, left, always []string
	for _, c := range t.Sample.Columns {
		name := c.Spec.Name
		counted := fmt.Sprintf("%s (%d of %d)", name, c.Differing, t.Sample.Values)
		switch {
		case c.Differing == 0:
		case slices.Contains(compared, name):
			repaired = append(repaired, counted)
			if c.Equal == 0 {
				always = append(always, name)
			}
		case c.Blanked():
		case c.NeedsZone() && d.spec.Zone == "":
			shifted = append(shifted, name)
		default:
			left = append(left, counted)
		}
	}

	differ := "the examined values of " + t.Text + " differ from their rows in "
	switch fact := differ + text.List(repaired) + ", so such keys are removed"; {
	case len(always) > 0:
		d.note("stale", "%s; if your application computes that field, add --exclude %s", fact, text.Shell(strings.Join(always, ",")))
	case len(repaired) > 0:
		d.note("stale", "%s", fact)
	}
	if len(left) > 0 {
		d.note("warning", "%s%s, which is not compared, so these keys stay", differ, text.List(left))
	}
	if len(shifted) > 0 {
		d.advise("times", "zone", differ+text.List(shifted)+" as a time zone would explain, so that is not compared",
			"--zone names the zone in which your application reads DATETIME columns")
	}
}

// masked returns the columns with a mask on those that look secret, so that a difference does not show them.
func (d *draft) masked(columns []mapping.ColumnSpec) []mapping.ColumnSpec {
	t := d.valueTables()[0]
	columns = slices.Clone(columns)
	for i, c := range columns {
		columns[i].Mask = t.column(c.Name).LooksSecret(t.Name) && !t.isKey(t.column(c.Name)) && !slices.Contains(d.spec.PrimaryKey, c.Name)
	}
	return columns
}

const afterOtherCapture = "changes may be missed while the capture method changes, so all keys that cannot be verified are invalidated gradually"

// changesCapture reports whether the cache begins or ceases to follow the binary log, after which the leader repairs it.
func (d *draft) changesCapture() bool {
	return d.old != nil && (d.old.Way == mapping.WayBinlog) != (d.spec.Way == mapping.WayBinlog)
}

// noteAdoption says what becomes of the keys that Redis has now.
func (d *checking) noteAdoption() {
	isReported := d.spec.Way == mapping.WayOutbox || d.spec.Way == mapping.WayDirect
	if isReported && d.old != nil && len(d.old.UsedKeyColumns()) != len(d.spec.UsedKeyColumns()) {
		d.note("warning", "from now on your application must report old_key and new_key with the columns %s, or its events are refused",
			strings.Join(d.spec.UsedKeyColumns(), ", "))
	}
	repair := "quiesce cache repair " + text.Shell(d.name)
	if d.plan.ChangesShards {
		d.note("existing", "tables join or leave the cache, so all keys that cannot be verified are invalidated gradually")
	} else if d.changesCapture() {
		d.note("existing", afterOtherCapture)
	} else if d.plan.InvalidatesExisting {
		d.note("existing", "the keys of all rows are invalidated once, gradually, unless a comparison shows that they are correct")
	} else if d.spec.Opaque() && d.spec.HasValues() {
		d.advise("existing", "repair", "keys that differ from their rows are removed now, but a stale one that is not compared stays",
			repair+" removes those gradually")
	} else if d.spec.Opaque() {
		d.advise("existing", "repair", "no key is invalidated now, so a key that is already stale stays stale", repair+" removes all of them gradually")
	} else {
		d.note("existing", "the keys that Redis has now are compared with their rows, and only stale ones are removed")
	}
}

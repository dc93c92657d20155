package adopt

import (
	"slices"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// heldColumn describes how well one column explains the whole values of some keys, as quota does for user_quota:{id}.
type heldColumn struct {
	spec   mapping.ColumnSpec
	values int // that have exactly one row
	equal  int

	named  bool // the keys name the table and the column
	ending bool // their words end with these two names
	varied bool // the equal values differ from each other, so that chance hardly explains them
}

// isEvident reports whether the values show that they are the column.
func (c heldColumn) isEvident() bool {
	isEvidentByName := c.named && c.equal > 0 && 2*c.equal >= c.values
	isEvidentByValues := c.varied && 2*c.equal > c.values
	return isEvidentByName || isEvidentByValues
}

// isPlausible reports whether the name of the keys says so. Many values of which none is equal are rather something else.
func (c heldColumn) isPlausible() bool {
	return c.ending && c.values > 0 && (c.equal > 0 || c.values <= 2)
}

// heldColumn returns the column that explains some values best, or the zero value. rows has the rows of each key.
func (t *table) heldColumn(m *mapping.Mapping, form string, rows [][]mapping.Row, values []mapping.Actual) (best heldColumn) {
	words := wordsOf(form)
	for at, spec := range m.Spec().Columns {
		if m.Columns()[at].KeyPart > 0 || slices.Contains(m.Spec().KeyColumns, spec.Name) {
			continue
		}
		c := compareColumn(m, at, rows, values)
		name, isNamed := findName(words, spellingsOf(spec.Name))
		c.named = isNamed && t.isNamedBy(form)
		c.ending = c.named && name.to == len(words) && name.from > 0 && t.isCalled(words[name.from-1])
		isConfirmedName := c.ending && c.equal > 0
		agreesMore := c.equal > best.equal && (!best.ending || best.equal == 0)
		isBetter := best.values == 0 || isConfirmedName || agreesMore
		if isBetter && (c.isEvident() || c.isPlausible()) {
			best = c
		}
	}
	return best
}

func compareColumn(m *mapping.Mapping, at int, rows [][]mapping.Row, values []mapping.Actual) heldColumn {
	c := heldColumn{spec: m.Spec().Columns[at]}
	distinct := map[string]bool{}
	longest := 0
	for i, own := range rows {
		if len(own) != 1 || values[i].Type != mapping.TypeString || forms.IsPlaceholder(values[i]) {
			continue
		}
		c.values++
		if forms.HoldsColumn(m, &own[0], at, values[i]) {
			cell := own[0].Values[at].Bytes
			c.equal++
			distinct[string(cell)] = true
			longest = max(longest, len(cell))
		}
	}
	c.varied = len(distinct) > 3 || (len(distinct) > 1 && longest >= textBytesMin)
	return c
}

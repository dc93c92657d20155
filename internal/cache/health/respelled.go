package health

import (
	"encoding/json"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// IsRespelled reports whether a migration has given the keys of an adopted cache another form since it was declared.
func IsRespelled(m fsm.Mapping) bool { return strings.HasPrefix(m.Inactive, mapping.CodeRespelled) }

// Respelling describes that change. It returns false if the record lacks the declared types, as it does during an upgrade.
func Respelling(m fsm.Mapping) (mapping.Respelling, bool) {
	var columns []mapping.Column
	_ = json.Unmarshal(m.Columns, &columns) // without them, no change is known
	return mapping.SpecOf(m.Spec).Respelled(columns)
}

// respelled returns the finding for such a cache. Its command only shows the cache, because a script must not answer for a person.
func (f *Facts) respelled() *finding {
	confirm := "run " + f.addCommand() + " --confirm-key-form"
	otherwise := "change the table back, and " + confirm
	switch change, knowsTypes := Respelling(f.Mapping); {
	case change.Placeholder != "":
		otherwise = "spell the column in the template as your application does, probably as " + change.Placeholder + ", or change the table back"
	case knowsTypes:
		otherwise = "change the table back"
	}

	why := f.Mapping.Inactive + ". Quiesce invalidates only the new form. If your application uses that too, " + confirm +
		". If it must keep the former one, " + otherwise
	return unknown(api.CacheTableChanged, why, "quiesce export")
}

package health

import (
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/explain"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// respelled returns the finding for such a cache. Its command only shows the cache, because a script must not answer for a person.
func (f *Facts) respelled() *finding {
	confirm := "run " + text.Command(f.addCommand()+" --confirm-key-form")
	otherwise := "change the table back, and " + confirm
	switch change, knowsTypes := f.Spec.StoredRespelling(f.Mapping.Columns); {
	case change.Placeholder != "":
		otherwise = "spell the column in the template as your application does, probably as " + change.Placeholder + ", or change the table back"
	case knowsTypes:
		otherwise = "change the table back"
	}

	why := explain.Inactive(f.Mapping) + ". Quiesce invalidates only the new form. If your application uses that too, " + confirm +
		". If it must keep the former one, " + otherwise
	return unknown(api.CacheTableChanged, why, "quiesce export")
}

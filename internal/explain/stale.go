package explain

import (
	"fmt"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// StaleValues explains that a typed cache of a service keeps serving stale values.
func StaleValues(service string, found api.StaleValues) api.Why {
	return api.Why{
		Text: fmt.Sprintf("The cache %s of %s serves stale values: its sampling has found %s in ten minutes, which no change was going to invalidate.",
			found.Template, service, text.Thousands(found.Count)),
		Next: "Check that each row which its loader reads invalidates its key or one of DependsOn, and that the loader depends only on its key. " +
			"The log of the service names the field that differs.",
	}
}

package explain

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// KeysInUse returns why a mapping would overwrite or remove keys that seem to belong to another program, or "". found may be nil.
func KeysInUse(spec mapping.Spec, found *api.ExistingKeys) string {
	if found == nil {
		return ""
	}
	if spec.Mode != mapping.Invalidate && found.Other > 0 {
		return fmt.Sprintf("another program seems to use these keys, and may fail if they are overwritten: %s holds %s "+
			"(%d of %d examined keys have another form)", found.Key, found.Holds, found.Other, found.Read)
	}

	types := strings.Join(found.Types, " or ")
	isOneCacheType := types == "" || types == mapping.TypeString || types == mapping.TypeHash
	if spec.Mode == mapping.Invalidate && spec.OnWrongType == "" && !isOneCacheType {
		return "the keys of this form have the type " + types + ", so some of them may not be a cache"
	}
	return ""
}

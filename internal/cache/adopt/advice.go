package adopt

import (
	"strings"

	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/util/text"
)

// Command returns the command with which a user begins to adopt the keys of a cache's table. It names the servers, because the
// nodes may have several. For one table it is a survey. A survey takes no pattern, so for shards it adopts the cache's template.
func Command(spec mapping.Spec) string {
	arguments := []string{spec.TableName().String(), "--source", strings.Join(spec.AllSources(), ","), "--target", spec.Target}
	if spec.Sharded {
		arguments = append(arguments, "--key", spec.Key)
	}
	if len(spec.SkipTables) > 0 {
		arguments = append(arguments, "--skip-tables", strings.Join(spec.SkipTables, ","))
	}
	for i, argument := range arguments {
		arguments[i] = text.Shell(argument)
	}
	return "quiesce cache adopt " + strings.Join(arguments, " ")
}

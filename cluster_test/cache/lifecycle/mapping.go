package lifecycle

import (
	"net/http"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/cache/appfile"
)

// mappingRequest returns the request that stores the mapping of a YAML text without a plan.
func (s *scene) mappingRequest(text string) harness.Request {
	spec, _, err := appfile.DecodeSpec([]byte(s.named(text)))
	if err != nil {
		s.t.Fatal(err)
	}
	return harness.Request{Method: http.MethodPut, Path: s.named("/v1/mappings/@"), Body: spec}
}

func (s *scene) applyMapping(text string) { s.cluster.Must(s.mappingRequest(text), nil) }

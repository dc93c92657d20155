package platforms

import (
	"strings"
	"testing"
)

func TestRecipes_PageHasWhatIsRun(t *testing.T) {
	t.Parallel()
	r := readRecipes(t, strings.NewReplacer("/run/orders", "/elsewhere"))
	if !strings.HasPrefix(r.start, "#!/bin/sh\n") || !strings.Contains(r.start, "/elsewhere/") || !strings.HasPrefix(r.wsgi, "import os\n") {
		t.Errorf("got %+v, want a shell script that uses /elsewhere/, and a WSGI file that begins with import os", r)
	}
}

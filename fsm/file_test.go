package fsm

import "testing"

func TestFile_StaysUntilAnotherOneDeclaresTheEntry(t *testing.T) {
	t.Parallel()
	s := fresh(t, PutCache{Mapping: PutMapping{Name: "m"}, File: "shop"}, PutService{Name: "web", File: "shop"})
	for _, step := range []struct {
		cache, service Command
		want           string
	}{
		{PutMapping{Name: "m", Spec: []byte("{}")}, PutService{Name: "web", Replicas: 2}, "shop"},
		{PutCache{Mapping: PutMapping{Name: "m", Spec: []byte("{}")}, File: "crm"}, PutService{Name: "web", Replicas: 2, File: "crm"}, "crm"},
	} {
		do(s, step.cache)
		do(s, step.service)
		m, _ := s.Mapping("m")
		web, _ := s.Service("web")
		if m.File != step.want || web.File != step.want {
			t.Errorf("the cache is of %q and the service of %q, want %q", m.File, web.File, step.want)
		}
	}
}

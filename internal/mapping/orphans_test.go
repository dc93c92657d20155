package mapping

import "testing"

func TestRemovesOrphans_NeedsAWordInEachTemplate(t *testing.T) {
	t.Parallel()
	for template, want := range map[string]bool{"article:{kind}": true, "{id}:profile": true, "{kind}": false, "{kind}:{id}": false, ":1:{kind}": false} {
		spec := Spec{Mode: Invalidate, KeyColumns: []string{"kind", "id"}, Keys: []string{"page:{id}", template}}
		if spec.RemovesOrphans() != want {
			t.Errorf("with %s, the cache should remove orphans: %t", template, want)
		}
	}
}

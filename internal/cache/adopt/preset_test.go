package adopt

import (
	"slices"
	"strings"
	"testing"
)

func TestPresets_AreComplete(t *testing.T) {
	all, err := readPresets()
	if err != nil || len(all) == 0 {
		t.Fatalf("found %d presets: %v", len(all), err)
	}
	for _, p := range all {
		if p.Name == "" || p.TriedWith == "" || len(p.LeavesOut) == 0 {
			t.Errorf("the preset %q needs name, tried_with and leaves_out", p.Name)
		}
		if _, listed := p.Tables[p.Landmark.Table]; !listed || !strings.Contains(p.Landmark.Key, siteMark) {
			t.Errorf("%s: the landmark needs one of the tables, and a key with %s", p.Name, siteMark)
		}
		for name, table := range p.Tables {
			for _, template := range slices.Concat(table.Keys, table.MayBeAbsent) {
				balanced := strings.Count(template, "{") == strings.Count(template, "}")
				if !balanced || strings.Contains(template, "*") || !strings.Contains(template, siteMark) {
					t.Errorf("%s: the template %s of %s needs %s and closed braces, and may have no wildcard", p.Name, template, name, siteMark)
				}
			}
		}
	}
}

package mapping

import "testing"

func TestKeeps_ProtectsTheItemsOfAStoredListAndKeysWithAComma(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		template, entry string
		wantKept        map[string]bool
	}{
		{"u:{a}", "u:next,u:lock", map[string]bool{"u:next": true, "u:lock": true, "u:next,u:lock": true, "u:1": false}},
		{"u:{a}", "u:cart:*, *:lock", map[string]bool{"u:cart:1": true, "u:1:lock": true, "u:1": false}},
		{"u:{a}", "u:next u:lock", map[string]bool{"u:next": true, "u:lock": true}},
		{"u:{a}", "other:next,u:lock", map[string]bool{"u:lock": true, "u:1": false}},
		{"u:{a}", "u:Lee,*", map[string]bool{"u:Lee,Ann": true, "u:Ann": false}},
		{"u:{a}", "u:*,*", map[string]bool{"u:Lee,Ann": true, "u:Ann": false}},
		{"u:{a}:json", "u:*,*:json", map[string]bool{"u:Lee,Ann:json": true, "u:Ann:json": false}},
		{"u:{a}", "u:*,u:lock", map[string]bool{"u:lock": true, "u:Ann": true}},
		{"u:{a}", "u:Ann *", map[string]bool{"u:Ann Lee": true, "u:Ann": false, "u:Bo": false}},
		{"u:{a},{b}", "u:0,*.org", map[string]bool{"u:0,a.org": true, "u:1,a.org": false}},
		{"u:{a},{b}", "u:0,1,u:0,2", map[string]bool{"u:0,1": true, "u:0,2": true, "u:0,3": false}},
	} {
		spec := Spec{Key: c.template, KeyColumns: []string{"a", "b"}, Keep: []string{c.entry}}
		for key, want := range c.wantKept {
			if got := spec.Keeps(key); got != want {
				t.Errorf("template %s with keep %q: Keeps(%q) = %t, want %t", c.template, c.entry, key, got, want)
			}
		}
	}
}

func TestCheckKeep_OnlyWarnsOfAnItemOfAStoredList(t *testing.T) {
	t.Parallel()
	stored := Spec{Key: "u:{a}", Keep: []string{"u:next, u:lock:?"}}
	spec := Spec{Key: "u:{a}", Keep: []string{"u:next", "u:lock:?"}}
	if refusal, warnings := spec.CheckKeep(stored, nil); refusal != "" || len(warnings) != 1 {
		t.Errorf("got the refusal %q and the warnings %q, want only a warning", refusal, warnings)
	}
	if refusal, _ := spec.CheckKeep(Spec{}, nil); refusal == "" {
		t.Error("the same pattern is not refused when it is new")
	}
}

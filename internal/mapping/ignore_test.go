package mapping

import (
	"slices"
	"strings"
	"testing"
)

func ignoringSpec(columns ...string) Spec {
	spec := ordersSpec("")
	spec.Mode = Invalidate
	spec.IgnoreChanges = columns
	return spec
}

func TestIgnoreChanges_RefusesColumnsThatMustCount(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*Spec){
		"ignore_changes: is only for mode invalidate": func(s *Spec) { s.Mode = WriteIfPresent },
		`ignore_changes[1]: repeats "BIG"`:            func(s *Spec) { s.IgnoreChanges = []string{"big", "BIG"} },
		"ignore_changes[0]: is empty":                 func(s *Spec) { s.IgnoreChanges = []string{""} },
		`"ID" is part of the primary key`:             func(s *Spec) { s.IgnoreChanges = []string{"ID"} },
		`"big" is part of the cache's keys`:           func(s *Spec) { s.KeyColumns = []string{"id", "big"} },
		`"big" is used in where`:                      func(s *Spec) { s.Where = []Condition{{Column: "big", Op: "not_null"}} },
	} {
		spec := ignoringSpec("big")
		change(&spec)
		if err := spec.Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error is %v, want %s", err, want)
		}
	}
}

func TestIgnoreChanges_FollowsARenameAndOutlivesItsColumn(t *testing.T) {
	t.Parallel()
	spec := ignoringSpec("big", "rate")
	for _, c := range []struct{ table, from, to, want string }{
		{"orders", "BIG", "huge", "huge rate"},
		{"orders", "big", "rate", "rate"},
		{"orders", "note", "remark", "big rate"},
		{"lines", "big", "huge", "big rate"},
	} {
		if got := spec.Renamed(c.table, c.from, c.to).IgnoreChanges; strings.Join(got, " ") != c.want {
			t.Errorf("%+v: it ignores %q", c, got)
		}
	}
	if followed := spec.Follow(orders, orders[:3]); followed.Changed != "" {
		t.Errorf("without the ignored columns: %s", followed.Changed)
	}
}

func TestIgnoreChanges_IsCopied(t *testing.T) {
	t.Parallel()
	spec := ignoringSpec("big")
	m := compile(t, spec, orders)
	spec.IgnoreChanges[0] = "note"
	if got := m.Spec().IgnoreChanges; !slices.Equal(got, []string{"big"}) {
		t.Errorf("the mapping ignores %q", got)
	}
}

package keytemplate

import (
	"strings"
	"testing"
	"uuid"
)

func TestKey_SpellsAUUIDAsItsColumnsHaveIt(t *testing.T) {
	t.Parallel()
	const dashed, digits = "0198c4f2-7a3b-7c4d-8e5f-60718293a4b5", "0198c4f27a3b7c4d8e5f60718293a4b5"
	for _, c := range []struct {
		types []string
		want  []string // the key and its aliases
	}{
		{nil, []string{dashed, digits}},
		{[]string{""}, []string{dashed, digits}},
		{[]string{"char(36)", "uuid"}, []string{dashed}},
		{[]string{"varchar(36)"}, []string{dashed, digits}},
		{[]string{"binary(16)", "varbinary(16)", "char(32)"}, []string{digits}},
		{[]string{"binary(16)", "char(36)"}, []string{digits, dashed}},
		{[]string{"bigint(20)", "char(36)"}, []string{dashed}},
		{[]string{"char(22)"}, nil},
	} {
		template, err := New[uuid.UUID, struct{ ID uuid.UUID }]("user:{id}")
		if err != nil {
			t.Fatal(err)
		}
		var caches []Declared
		for _, sqlType := range c.types {
			caches = append(caches, Declared{"user:{user_id}", map[string]string{"user_id": sqlType}})
		}
		template.Learn(caches)

		var got []string
		if key, ok := template.Key(uuid.MustParse(dashed)); ok {
			aliases, _ := template.Aliases(uuid.MustParse(dashed))
			got = append([]string{key}, aliases...)
		}
		if got, want := strings.Join(got, " "), strings.Join(c.want, " "); strings.ReplaceAll(got, "user:", "") != want {
			t.Errorf("%q: got the keys %q, want the ids %q", c.types, got, want)
		}
	}
}

func TestAliases_LeaveOutTooManyFormsOnlyIfNoCacheRemovesTheKeys(t *testing.T) {
	t.Parallel()
	const text = "list:{a}:{b}:{c}:{d}:{e}"
	type key struct{ A, B, C, D, E uuid.UUID }
	for declared, want := range map[string]bool{"any:lists": true, text: false} {
		template, err := New[key, int](text)
		if err != nil {
			t.Fatal(err)
		}
		template.Learn([]Declared{{Text: declared}})
		if aliases, ok := template.Aliases(key{}); ok != want || len(aliases) > 0 {
			t.Errorf("beside %s: got the aliases %q and %t, want none and %t", declared, aliases, ok, want)
		}
	}
}

package keytemplate

import (
	"testing"
	"uuid"
)

func TestKey_SpellsAUUIDAsItsColumnsHaveIt(t *testing.T) {
	t.Parallel()
	const dashed, digits = "0198c4f2-7a3b-7c4d-8e5f-60718293a4b5", "0198c4f27a3b7c4d8e5f60718293a4b5"
	for _, c := range []struct {
		types []string
		want  string // empty if there is no key
	}{
		{nil, dashed},
		{[]string{""}, dashed},
		{[]string{"char(36)", "varchar(191)", "uuid"}, dashed},
		{[]string{"binary(16)", "varbinary(16)", "char(32)"}, digits},
		{[]string{"char(36)", "binary(16)"}, ""},
		{[]string{"char(22)"}, ""},
	} {
		template, err := New[uuid.UUID, struct{ ID uuid.UUID }]("user:{id}")
		if err != nil {
			t.Fatal(err)
		}

		// The last cache has the same pattern, but its spelling says nothing about this template.
		var caches []Declared
		for _, sqlType := range c.types {
			caches = append(caches, Declared{"user:{user_id}", map[string]string{"user_id": sqlType}})
		}
		template.Learn(append(caches, Declared{"user:{id:uuid}", map[string]string{"id": "binary(16)"}}))

		if key, ok := template.Key(uuid.MustParse(dashed)); ok != (c.want != "") || (ok && key != "user:"+c.want) {
			t.Errorf("%q: got the key %q and %t, want %q", c.types, key, ok, c.want)
		}
	}
}

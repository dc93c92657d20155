package access

import (
	"strings"
	"testing"
)

func TestRight_Covers(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		right, name string
		want        bool
	}{
		{"use:shop", "shop", true}, {"use:shop", "shop/pay/7", true}, {"use:shop", "shopping", false}, {"use:shop", "sho", false},
		{"use:shop*", "shopping", true}, {"use:shop*", "shop", true}, {"use:shop*", "a/shop", false}, {"use:*", "anything", true},
		{"use:shop/", "shop/", true}, {"use:shop", "*", false}, {"use:*", "*", true}, {"use:shop*", "*", false},
	} {
		r, err := Parse(c.right)
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range []Level{Read, Use, Operate, Admin} {
			if want := c.want && l <= Use; r.Covers(l, c.name) != want {
				t.Errorf("%s covers %s of %q: %v", r, l, c.name, !want)
			}
		}
	}
}

func TestParse_SaysHowARightIsWritten(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"": "write LEVEL:NAME", "shop": "write LEVEL:NAME", "write:shop": "read, use, operate, admin", "none:*": "write LEVEL:NAME",
		"use:": "between 1 and 256", "use:" + strings.Repeat("x", 257): "between 1 and 256", "use:a*b": "last character", "admin:shop": "admin:*",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v", text, err)
		}
	}
	if r, err := ParseAll([]string{"read:*", "use:a/b*"}); err != nil || r.String() != "read:*, use:a/b*" {
		t.Errorf("%s %v", r, err)
	}
}

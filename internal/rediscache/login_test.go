package rediscache

import (
	"errors"
	"testing"

	"github.com/quiescehq/quiesce/internal/mapping"
)

// If a server refuses the set-up of a connection, that does not mean that a key is absent.
func TestRead_RefusedConnectionIsNoAnswer(t *testing.T) {
	t.Parallel()
	key := keyOf(t, "k")
	apply(t, begin(t, openTarget(t, shared, nil)), set(key, 1, "v"))
	shared.do(t, "ACL", "SETUSER", "switched-off", "off", ">right", "~*", "+@all")
	for name, change := range map[string]func(*Config){
		"wrong password":       func(c *Config) { c.Username, c.Password = "nobody", "wrong" },
		"account switched off": func(c *Config) { c.Username, c.Password = "switched-off", "right" },
		"no such database":     func(c *Config) { c.DB = 9_999 },
	} {
		target := openTarget(t, shared, change)
		for _, kind := range []string{mapping.TypeString, mapping.TypeHash} {
			if got, err := target.Read(t.Context(), []KeyRequest{{Key: key, Type: kind}}); err == nil || !errors.Is(err, ErrDenied) && !errors.Is(err, ErrUnexpected) {
				t.Errorf("%s: %s reads as %+v, %v", name, kind, got, err)
			}
		}
		if got, err := target.Guards(t.Context(), []string{guardOf(key)}); err == nil {
			t.Errorf("%s: the guard reads as %+v", name, got)
		}
	}
}

package rediscache

import (
	"errors"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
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

func TestLogin_RefusalNamesThePasswordThatIsWrong(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	set := services.OwnSentinels(t)
	set.Sentinels[0].Do("ACL", "SETUSER", "default", "resetpass", ">right")
	for _, c := range []struct{ ofSentinel, ofRedis, want string }{
		{"", "", "set sentinel_password in targets.cache"},
		{"wrong", "", "set sentinel_password in targets.cache"},
		{"right", "wrong", "Redis refuses the user name or the password in targets.cache"},
	} {
		config := Config{Kind: Sentinel, MasterName: set.Name, Addrs: set.Addrs[:1], SentinelPassword: c.ofSentinel}
		if c.ofRedis != "" {
			config.Username, config.Password = "nobody", c.ofRedis
		}
		_, err := openAt(t, config).Read(t.Context(), []KeyRequest{{Key: "k", Type: mapping.TypeString}})
		if !errors.Is(err, ErrDenied) || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

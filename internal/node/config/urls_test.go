package config

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/internal/node/config/configtest"
)

const anySource = `dsn: "u@tcp(a:1)/b"`

func TestTarget_IsWhereItsAddressAndItsSettingsSay(t *testing.T) {
	t.Parallel()
	for target, want := range map[string]string{
		`addr: "redis://a?dbindex=3"`:                    "a:6379/3",
		`addr: "redis://a/0?db=3"`:                       "a:6379/3",
		`addr: "redis://a/3", db: 3`:                     "a:6379/3",
		`addr: "redis://a/0", db: 3`:                     "a:6379/3",
		`addr: "redis://a:1?redis_sentinel=shop", db: 3`: "sentinel://a:1/shop/3",
	} {
		c, err := loadText(t, configtest.WithStores(anySource, target))
		if got := c.Targets["cache"].Where(); err != nil || got != want {
			t.Errorf("%s leads to %s, want %s: %v", target, got, want, err)
		}
	}
}

func TestTarget_SettingOverridesTheAddressWithAWarning(t *testing.T) {
	t.Parallel()
	for want, target := range map[string]TargetConfig{
		"a:6379/3":                   {Addr: "redis://a/2", DB: 3},
		"sentinel://a:26379/other/0": {Addr: "redis+sentinel://a/shop", MasterName: "other"},
	} {
		var warnings []string
		c := Config{Targets: map[string]TargetConfig{"cache": target}}
		c.resolveTargets(map[string]int{"targets.cache.db": target.DB}, func(text string) { warnings = append(warnings, text) })
		if got := c.Targets["cache"].Where(); got != want || len(warnings) != 1 || !strings.Contains(warnings[0], "contradicts") {
			t.Errorf("%+v leads to %s, want %s; the warnings are %q", target, got, want, warnings)
		}
	}
}

func TestTarget_DatabaseZeroCanContradictTheAddress(t *testing.T) {
	t.Parallel()
	for target, want := range map[string]int{`addr: "redis://a/2", db: 0`: 1, `addr: "redis://a/2"`: 0, `addr: "redis://a/2", db: 2`: 0} {
		c, err := loadText(t, configtest.WithStores(anySource, target))
		if err != nil || len(c.Contradictions) != want {
			t.Errorf("%s has the contradictions %q: %v", target, c.Contradictions, err)
		}
	}
}

func TestTarget_KeepsTheTLSOfItsAddressIfTheSettingIsFalse(t *testing.T) {
	t.Parallel()
	c, err := loadText(t, configtest.WithStores(anySource, `addr: "redis://a?scheme=tls", tls: false`))
	if got := c.Targets["cache"].TLS; err != nil || got == nil || got.Verify != "full" {
		t.Errorf("got %+v, %v; want TLS with full verification", got, err)
	}
}

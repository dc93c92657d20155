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

func TestTarget_SettingMustNotContradictTheAddress(t *testing.T) {
	t.Parallel()
	for target, setting := range map[string]string{
		`addr: "redis://a/2", db: 3`:                          "db",
		`addr: "redis://a/2", db: 0`:                          "db",
		`addr: "redis+sentinel://a/shop", master_name: other`: "master_name",
	} {
		_, err := loadText(t, configtest.WithStores(anySource, target))
		if want := "line 11: targets.cache." + setting + ": contradicts"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", target, err, want)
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

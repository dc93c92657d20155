package binlog

import "testing"

func TestSettings_RecognizeGaleraWithoutAGlobalSwitch(t *testing.T) {
	t.Parallel()
	const library = "/usr/lib/galera4/libgalera_smm.so"
	for _, c := range []struct {
		settings settings
		want     string
	}{
		{settings{}, ""},
		{settings{"wsrep_provider": "none"}, ""},
		{settings{"wsrep_provider": library}, awaitGalera},
		{settings{"wsrep_provider": library, "wsrep_on": "OFF"}, ""},
		{settings{"wsrep_provider": library, "wsrep_on": "ON"}, awaitGalera},
	} {
		if got := c.settings.awaitStatement(); got != c.want {
			t.Errorf("with %v, a barrier waits with %q, want %q", c.settings, got, c.want)
		}
	}
}

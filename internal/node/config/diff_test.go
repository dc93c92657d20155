package config_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/internal/node/config"
)

func TestDiff_SeesARenewedFileThatTheAddressOfASourceNames(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "node.yaml")
	const format = `{node_id: n1, data_dir: %q, http_addr: "127.0.0.1:7400", peer_addr: "127.0.0.1:7401",
expect: [{id: n1, peer_addr: "127.0.0.1:7401"}], sources: {main: {dsn: "mysql://u:p@127.0.0.1/shop?ssl-ca=${config:dir}/ca.pem"}}}`
	if err := os.WriteFile(path, fmt.Appendf(nil, format, dir), 0o600); err != nil {
		t.Fatal(err)
	}
	loadWithNewAuthority := func() config.Config {
		if err := os.Rename(services.NewCertificates(t).Cert, filepath.Join(dir, "ca.pem")); err != nil {
			t.Fatal(err)
		}
		cfg, err := config.Load([]string{"--config", path}, func(string) string { return "" }, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		return cfg
	}
	if changed := config.Diff(loadWithNewAuthority(), loadWithNewAuthority()); !slices.Contains(changed, "sources") {
		t.Errorf("the changed settings are %q", changed)
	}
}

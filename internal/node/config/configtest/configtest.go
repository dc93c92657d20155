package configtest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Env returns an environment of names and values.
func Env(pairs ...string) func(string) string {
	return func(key string) string {
		for i := 0; i < len(pairs); i += 2 {
			if pairs[i] == key {
				return pairs[i+1]
			}
		}
		return ""
	}
}

// File writes a file, and returns its path.
func File(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "node.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Good is a valid configuration.
const Good = `
node_id: n1
data_dir: /var/lib/quiesce
http_addr: 127.0.0.1:8101
peer_addr: 127.0.0.1:9101
drain_delay: 2s
expect:
  - {id: n1, peer_addr: "127.0.0.1:9101"}
  - {id: n2, peer_addr: "127.0.0.1:9102"}
sources: {main: {dsn: "u:p@tcp(127.0.0.1:3306)/shop"}}
targets: {cache: {addr: "127.0.0.1:6379"}}
`

// WithStores returns a configuration with this source and this target.
func WithStores(source, target string) string {
	text := strings.Replace(Good, `{main: {dsn: "u:p@tcp(127.0.0.1:3306)/shop"}}`, "{main: {"+source+"}}", 1)
	return strings.Replace(text, `{cache: {addr: "127.0.0.1:6379"}}`, "{cache: {"+target+"}}", 1)
}

// WithWatch returns a configuration whose source has this watch.
func WithWatch(watch string) string {
	return strings.Replace(Good, `{dsn: "u:p@tcp(127.0.0.1:3306)/shop"}`, `{dsn: "u:p@tcp(127.0.0.1:3306)/shop", watch: {`+watch+`}}`, 1)
}

package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestReadSpec_ReadsWhatWasMeantOrSaysWhere(t *testing.T) {
	pool.Parallel(t)
	for text, want := range map[string]string{
		`where: [{column: zip, op: "=", value: 01234}]`:                      `"value":"01234"`,
		`where: [{column: v, op: in, values: [1.10, 2024-01-01]}]`:           `"values":["1.10","2024-01-01"]`,
		"ttl_ms: 1h\nttl_jitter: 10%\nowns_prefix: yes":                      `"ttl_ms":3600000,"ttl_jitter":10,"owns_prefix":true`,
		"columns: [id, {name: a, as: b}]":                                    `"columns":[{"name":"id"},{"name":"a","as":"b"}]`,
		"columns: id":                                                        `"columns":[{"name":"id"}]`,
		"columns: id, status":                                                "line 1: columns: must be a list, such as [a, b]",
		"where:\n  column: a\n  op: is_null":                                 `"where":[{"column":"a","op":"is_null"}]`,
		"name: a\nrevision: 3\nspec: {table: t, ttl_jitter: 5%}\npending: 0": `"table":"t"`,
		"spec: {tabel: t}":                                                   "line 1: spec.tabel: unknown setting; did you mean table?",
		"negative_ttl_ms: 60_000":                                            `"negative_ttl_ms":60000`,
		`{"key": "order\/{id}\ud83d\ude00"}`:                                 `"key":"order/{id}😀"`,
		"%YAML 1.2\n---\ntable: 2024":                                        `"table":"2024"`,
		"where:\n- column: a\n  op: !=\n  value: 1":                          "m.yaml: line 3: where[0].op: a value that begins with ! needs quotes",
		"where:\n- column: a\n  op: >\n  value: 1":                           "m.yaml: line 3: where[0].op: a value that begins with > needs quotes",
		"table: a\nwhere: [{column: a, op: >, value: 1}]":                    "m.yaml: line 2: op: a value with > needs quotes",
		"table: a\nkey: {id}:x":                                              "m.yaml: line 2: key: a value with { needs quotes",
		"table: a\n---\nwhere: []":                                           "m.yaml: line 2: a second document",
		"ttl: 1h":                                                            "m.yaml: line 1: ttl: unknown setting; did you mean ttl_ms?",
		"ttl_ms: soon":                                                       "m.yaml: line 1: ttl_ms: must be whole milliseconds, or a duration",
		"# nothing":                                                          "no specification in it",
		strings.Repeat("#", api.SpecBytesMax+1):                              "is too large",
	} {
		file := filepath.Join(t.TempDir(), "m.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		spec, err := readSpec(file)
		got, _ := json.Marshal(spec)
		if err != nil {
			got = []byte(err.Error())
		}
		if !strings.Contains(string(got), want) {
			t.Errorf("%.80q: %s\nwant %s", text, got, want)
		}
	}
}

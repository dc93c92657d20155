package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/cluster/solo"
	"github.com/quiescehq/quiesce/internal/mapping"
)

func TestBacklog_IsKeptTranslatedOrRepaired(t *testing.T) {
	t.Parallel()
	columns := []mapping.Column{mapping.NewColumn("id", "int", false), mapping.NewColumn("cat", "varchar(9)", true), mapping.NewColumn("uid", "int", true)}
	columns[0].KeyPart = 1
	columns[1].Collation = "utf8mb4_general_ci"
	const before = `{"source":"main","target":"cache","table":"pages","primary_key":["id"],"mode":"invalidate","way":"binlog","fold":"both",
		"key_columns":["cat","id"],"keys":["cat:{cat}","page:{id}"]}`
	present := fsm.Mapping{Name: "pages", Revision: 1, Spec: []byte(before)}
	present.Columns, _ = json.Marshal(columns)

	for change, want := range map[string]string{
		`"keys":["page:{id}","list:{cat}"]`:                                           "kept",
		`"target":"other","repeat_after_ms":0,"ignore_changes":["uid"]`:               "kept",
		`"key_columns":["cat","id","uid"],"keys":["cat:{cat}","page:{id}","u:{uid}"]`: "kept",
		`"key_columns":["id","cat"]`:                                                  "[1 0]",
		`"fold":"","key_columns":["id","uid"],"keys":["page:{id}","u:{uid}"]`:         "[1 -1]",
		`"key_columns":["cat","uid"],"keys":["cat:{cat}","page:{uid}"]`:               "repaired",
		`"key_columns":["cat","id","uid"],"keys":["cat:{cat}","page:{uid}","p:{id}"]`: "repaired",
		`"keys":["cat:{id}","page:{cat}"]`:                                            "kept",
		`"fold":"lower"`:                                                              "repaired",
		`"table":"others"`:                                                            "repaired",
		`"source":"other"`:                                                            "repaired",
		`"way":"trigger"`:                                                             "repaired",
		`"mode":"write_through","encoding":"json","columns":[{"name":"id"}],"fold":"","key_columns":["id"],"keys":["page:{id}"]`: "repaired",
	} {
		var spec mapping.Spec
		if err := errors.Join(json.Unmarshal([]byte(before), &spec), json.Unmarshal([]byte("{"+change+"}"), &spec)); err != nil {
			t.Fatal(err)
		}
		planned, err := mapping.Compile(spec, 0, columns)
		if err != nil {
			t.Fatalf("cannot compile the spec with %s: %v", change, err)
		}
		got := "kept"
		switch b := (Mappings{compiled: &mapping.Cache{}, log: solo.New("n1")}).backlogOf(present, planned); {
		case b.Need != "":
			got = "repaired"
		case !b.IsZero():
			got = fmt.Sprint(b.KeyParts)
		}
		if got != want {
			t.Errorf("after %s, the backlog is %s, want %s", change, got, want)
		}
	}
}

package fsm

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
)

// released returns a file that a release wrote: see cluster_test/releases.
func released(t *testing.T, commit, name string) []byte {
	t.Helper()
	packed, err := os.ReadFile(filepath.Join("..", "cluster_test", "releases", "testdata", commit, name+".gz"))
	if err != nil {
		t.Fatal(err)
	}
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	content, err := io.ReadAll(r)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func releasedState(t *testing.T, commit string) (*State, BackupHeader) {
	t.Helper()
	s, header, err := ReadBackup(bytes.NewReader(released(t, commit, "backup")))
	if err != nil {
		t.Fatal(err)
	}
	return s, header
}

func TestReleased_BackupsHaveRowsInEveryTableAndTheirStatesGoOn(t *testing.T) {
	t.Parallel()
	expired := map[string]int{
		"78b3b0cc": 1, // its last lock delay had ended before it wrote the backup
		"a12df790": 1, // and so had its last prepared event
		"529e82a8": 1, // as for a12df790
		"d5a4366d": 1, // as for a12df790
		"630e1642": 2, // both had ended
	}
	for commit, tables := range map[string]int{
		"51764f6": 23, "48ad541": 26, "f84cec7": 26, "e30e4970": 27, "ef3ac436": 27, "7249c6a6": 29, "70544487": 28, "2d8b1220": 26,
		"78b3b0cc": 26, "d2ee4c14": 26, "a12df790": 26, "529e82a8": 26, "d5a4366d": 26, "630e1642": 29,
	} {
		s, header := releasedState(t, commit)
		filled := 0
		for _, table := range s.tables {
			filled += min(1, table.len())
		}
		if wantFilled := tables - expired[commit]; filled != wantFilled || header.Sections != tables {
			t.Errorf("%s: %d of %d tables have rows, want %d of %d", commit, filled, header.Sections, wantFilled, tables)
		}
		var again bytes.Buffer
		if err := s.Clone().WriteSnapshot(&again); err != nil {
			t.Fatal(err)
		}
		if err := CheckSnapshot(&again); err != nil { // a field that is read but not written changes the digest
			t.Errorf("%s: the rewritten snapshot is invalid: %v", commit, err)
		}
		st := &story{r: rand.New(rand.NewPCG(3, 4)), s: s, now: s.counters.Now, term: s.counters.Term, next: 1 << 20}
		for i := range tier.Choose(30, 300) {
			if err := s.check(); err != nil {
				t.Fatalf("%s, after %d more entries: %v", commit, i, err)
			}
			s.Apply(st.entry())
		}
	}
}

// rows.json has each row as 51764f6 itself printed it.
func TestReleased_EveryFieldOfTheFirstReleaseIsRestored(t *testing.T) {
	t.Parallel()
	s, _ := releasedState(t, "51764f6")
	var written map[string][][2]any
	if err := json.Unmarshal(released(t, "51764f6", "rows.json"), &written); err != nil || len(written) != 23 {
		t.Fatalf("%d tables: %v", len(written), err)
	}
	for name, rows := range written {
		have := printedRows(t, s, presentWord(name))
		if len(have) != len(rows) {
			t.Errorf("%s has %d rows of %d", name, len(have), len(rows))
		}
		for _, row := range rows {
			key := fmt.Sprint(row[0])
			switch name {
			case "stored", "acked":
				key = "0000000000000002" + key
			case "modified":
				key = presentWord(key)
			}
			sameFields(t, fmt.Sprintf("%s[%q]", name, key), row[1], have[key])
		}
	}
}

func printedRows(t *testing.T, s *State, name string) map[string]any {
	rows := map[string]any{}
	add := func(r record) bool {
		key, value := r.fields()
		if d, ok := value.(*lockDelay); ok {
			value = d.until
		}
		var row [2]any
		text, err := json.Marshal([2]any{key, value})
		if err := errors.Join(err, json.Unmarshal(text, &row)); err != nil {
			t.Fatal(err)
		}
		rows[fmt.Sprint(row[0])] = row[1]
		return true
	}
	for _, table := range s.tables {
		if table.title() != name {
			continue
		}
		switch c := table.(type) {
		case *collection[string]:
			c.tree.Scan(func(_ string, r record) bool { return add(r) })
		case *collection[uint64]:
			c.tree.Scan(func(_ uint64, r record) bool { return add(r) })
		}
	}
	return rows
}

var renamedFields = map[string]string{"Adoption": "Reaping", "Unadopted": "Unreaped", "HoldUntil": "AwaitedUntil", "SettleAt": "AvailableAt",
	"Overdraft": "OverBudget", "Overdrafts": "OverBudget", "Plan": "Rollout", "Pass": "Reconciliation", "LastPass": "LastReconciliation",
	"SettleMs": "MinReadyMs", "LostHoldMs": "LostWaitMs", "RestartHoldMs": "RestartWaitMs", "Hold": "ApprovalFor", "Hot": "InFlight",
	"Extra": "Orphan", "Extras": "Orphans"}

func sameFields(t *testing.T, path string, was, is any) {
	t.Helper()
	switch was := was.(type) {
	case map[string]any:
		is, _ := is.(map[string]any)
		for field, v := range was {
			switch stored := strings.HasPrefix(path, "stored"); {
			case stored && (field == "Detail" || field == "Outlook" || field == "Blockers"):
				continue
			case stored && field == "Client" && v != "":
				v = "0000000000000002" + v.(string)
			case field == "Equal":
				v = v.(float64) + was["FormatOnly"].(float64)
			}
			sameFields(t, path+"."+field, v, is[cmp.Or(renamedFields[field], field)])
		}
	case []any:
		is, _ := is.([]any)
		if len(is) != len(was) {
			t.Fatalf("%s is %v, and was %v", path, is, was)
		}
		for i := range was {
			sameFields(t, path, was[i], is[i])
		}
	default:
		if word, _ := was.(string); is != was && (word == "" || is != presentWord(word)) {
			t.Errorf("%s is %v, and was %v", path, is, was)
		}
	}
}

func TestReleased_WorkOfTheFirstReleaseGoesOn(t *testing.T) {
	t.Parallel()
	s, _ := releasedState(t, "51764f6")
	r, _ := s.Unfinished("orders")
	if r.State != ReconciliationAwaitingApproval || r.ApprovalFor != ApproveOrphans || len(r.Samples) != 2 || r.Samples[1].Class != "orphan" {
		t.Errorf("the reconciliation that waited is %+v", r)
	}
	if web, _ := s.Service("web"); s.expected(web) != 3 {
		t.Errorf("%d instances are expected of a service that had 3", s.expected(web))
	}
	results, _ := s.Apply(s.counters.Term, Entry{Ops: []Op{{Command: CloseSession{ID: "holder"}, By: Caller{Token: CallerAnonymous}}}})
	if results[0].Refused() {
		t.Errorf("a client without a token cannot use its session: %+v", results[0])
	}
}

func TestReleased_DamagedBackupOfTheFirstReleaseIsRefused(t *testing.T) {
	t.Parallel()
	whole := released(t, "51764f6", "backup")
	for at := 300; at < len(whole); at += len(whole) / 20 {
		changed := bytes.Clone(whole)
		changed[at] ^= 1
		for _, damaged := range [][]byte{changed, whole[:at]} {
			if _, _, err := ReadBackup(bytes.NewReader(damaged)); !errors.Is(err, ErrDamagedBackup) {
				t.Errorf("byte %d: %v", at, err)
			}
		}
	}
}

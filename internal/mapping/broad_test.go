package mapping

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestBroad_IsFalseOnlyForTheSimplestKeys(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		columnType, collation, fold string
		broad                       bool
	}{
		{"bigint unsigned", "", "", false}, {"datetime(3)", "", "", false}, {"varbinary(200)", "", "", false},
		{"varchar(9)", "latin1_bin", "", false}, {"varchar(9)", "utf8mb4_0900_ai_ci", FoldLower, false},
		{"varbinary(255)", "", "", true}, {"timestamp", "", "", true}, {"time", "", "", true}, {"year", "", "", true},
		{"bit(3)", "", "", true}, {"enum('a')", "", "", true}, {"set('a')", "", "", true}, {"int(5) unsigned zerofill", "", "", true},
		{"varchar(9)", "gbk_bin", "", true}, {"varchar(9)", "utf8mb4_danish_ci", "", true}, {"char(9)", "utf8mb4_0900_as_cs", "", true},
	} {
		spec := keyedSpec("page:{a}", c.columnType)
		spec.Fold = c.fold
		if got := compile(t, spec, keyedColumns(c.collation, c.columnType)).Broad(); got != c.broad {
			t.Errorf("%s %s: got %v, want %v", c.columnType, c.collation, got, c.broad)
		}
	}
	if !keyed(t, "x:{a}:{b}:{c}:{d}:{e}", "int", "int", "int", "int", "int").Broad() {
		t.Error("a key of five columns is not broad")
	}
}

func TestFollow_StopsWhenAColumnNoLongerFolds(t *testing.T) {
	t.Parallel()
	spec := keyedSpec("x:{a}:{b}", "char(9)", "char(9)")
	spec.Fold, spec.Escape = FoldLower, EscapePercent
	was := keyedColumns("utf8mb4_general_ci", "char(9)", "char(9)")
	now := slices.Clone(was)
	now[2].Collation = "utf8mb4_bin"
	if got := spec.Follow(was, now); got.Changed == "" {
		t.Errorf("it follows: %+v", got)
	}
}

func TestFollow_TakesAZerofillColumnOfAnOlderRecord(t *testing.T) {
	t.Parallel()
	spec := keyedSpec("x:{a}", "int")
	spec.Where = []Condition{{Column: "z", Op: WhereNotNull}}
	now := append(keyedColumns("", "int"), NewColumn("z", "int(5) unsigned zerofill", true))
	was := slices.Clone(now)
	was[2].Kind = KindUnsupported
	if got := spec.Follow(was, now); got.Changed+got.Need != "" {
		t.Errorf("got %+v, want no change and no need", got)
	}
}

func TestTuple_MembersYearsAndTimesHaveOneSpelling(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ columnType, given, want string }{
		{"enum('Paid','it''s')", `"PAID"`, "Paid"}, {"enum('Paid','it''s')", `"IT'S"`, "it's"}, {"enum('a')", `"added"`, "added"},
		{"enum('a')", `1`, ""}, {"set('b','a')", `"a,B,a"`, "b,a"}, {"year", `2024`, "2024"}, {"year", `0`, "0000"}, {"year", `24`, ""},
		{"bit(3)", `"07"`, "7"}, {"bit(3)", `8`, ""}, {"time", `"-838:59:59"`, "-838:59:59"}, {"time", `"8:30:00"`, ""},
		{"time", `"-00:00:00"`, ""}, {"time(2)", `"08:30:00"`, ""}, {"int(5) unsigned zerofill", `"00012"`, "12"},
	} {
		columns := keyedColumns("", c.columnType)
		if columns[1].Members() != nil {
			columns[1].Collation = "utf8mb4_general_ci"
		}
		tuple, err := compile(t, keyedSpec("x:{a}", c.columnType), columns).Tuple([]json.RawMessage{json.RawMessage(c.given)})
		if got := strings.Join(tuple, ""); got != c.want {
			t.Errorf("%s for %s is %q, %v", c.given, c.columnType, got, err)
		}
	}
}

func TestEncodeKey_PacksOnlyWhatWouldNotFit(t *testing.T) {
	t.Parallel()
	for bytes := range 370 {
		tuple := []string{"7", strings.Repeat("f0", bytes)}
		key, plain := EncodeKey(tuple), `["7","`+tuple[1]+`"]`
		back, err := DecodeKey(key)
		if err != nil || !slices.Equal(back, tuple) || len(key) > encodedKeyBytesMax || len(plain) <= encodedKeyBytesMax && key != plain {
			t.Fatalf("%d bytes are %s, and then %q, %v", bytes, key, back, err)
		}
	}
}

func FuzzEscape(f *testing.F) {
	texts := []string{"", "a", "a:b", "a%3Ab", "a%253Ab", "50%", "%:", ":", "%3", "x-", "→é→", "%2"}
	for _, literal := range []string{":", "::", "--", "→", ":x:", "3", "A", "%"} {
		for _, text := range texts {
			f.Add(literal, text, "b:c")
		}
	}
	f.Fuzz(func(t *testing.T, literal, a, b string) {
		spec, columns := keyedSpec("x:{a}"+literal+"{b}", "varchar(99)", "varchar(99)"), keyedColumns("utf8mb4_bin", "varchar(99)", "varchar(99)")
		plain, err := Compile(spec, 1, columns)
		if err != nil {
			return
		}
		spec.Escape = EscapePercent
		m, tuple := compile(t, spec, columns), []string{a, b}
		if err := m.CheckTuple(tuple); err != nil {
			if literal == ":" && len(a+b) < 99 && m.CheckTuple([]string{strings.ReplaceAll(a, ":", "_"), b}) == nil {
				t.Errorf("%q has no key: %v", tuple, err)
			}
			return
		}
		if back, _ := m.Parse(m.Key(tuple)); !slices.Equal(back, tuple) {
			t.Errorf("%q is %s, and then %q", tuple, m.Key(tuple), back)
		}
		if plain.CheckTuple(tuple) == nil && !strings.Contains(a, "%") && plain.Key(tuple) != m.Key(tuple) {
			t.Errorf("%s has become %s", plain.Key(tuple), m.Key(tuple))
		}
	})
}

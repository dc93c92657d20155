package forms_test

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/mapping/forms"
)

// form returns a value, which is given as the server printed it, in the JSON of some program.
type form func(stored string) string

// sample is a type with values, the nearest other value of each, and the forms in which programs write them.
type sample struct {
	columnType string
	value      func(r *rand.Rand) string
	near       func(r *rand.Rand, stored string) string
	forms      map[string]form
	same       func(written, a, b string) bool // reports whether the written form has too few digits to distinguish the two values; nil if that never happens
}

func plain(s string) string { return s }

func quote(s string) string {
	b, _ := json.Marshal(s) // escapes characters for HTML
	return string(b)
}

// escaped escapes characters as PHP does: all that are not ASCII.
func escaped(s string) string {
	var b strings.Builder
	for _, r := range s {
		if r > 0xffff {
			r -= 0x10000
			fmt.Fprintf(&b, `\u%04x\u%04x`, 0xd800+(r>>10), 0xdc00+(r&0x3ff))
			continue
		}
		fmt.Fprintf(&b, `\u%04X`, r)
	}
	return `"` + b.String() + `"`
}

// digit changes one digit of a number, mostly the last, or removes a zero from its end.
func digit(r *rand.Rand, s string) string {
	if whole, fraction, _ := strings.Cut(s, "."); r.IntN(4) == 0 && len(whole) > 2 && strings.Trim(fraction, "0") == "" && whole[len(whole)-1] == '0' {
		return strings.TrimSuffix(whole[:len(whole)-1]+"."+fraction, ".")
	}
	at := len(s) - 1
	for s[at] < '0' || s[at] > '9' || r.IntN(3) == 0 {
		if at--; at < 0 {
			return digit(r, s)
		}
	}
	return s[:at] + string('0'+(s[at]-'0'+byte(1+r.IntN(9)))%10) + s[at+1:]
}

func between(low, high int64) func(*rand.Rand) string {
	return func(r *rand.Rand) string { return strconv.FormatInt(low+r.Int64N(high-low), 10) }
}

func integer(columnType string, value func(*rand.Rand) string) sample {
	return sample{columnType: columnType, value: value, near: digit, forms: map[string]form{"number": plain, "text": quote, "with a point": func(s string) string { return s + ".0" }}}
}

const serverTime = "2006-01-02 15:04:05"

func timeOf(stored string) time.Time {
	at, err := time.Parse(serverTime, stored) // also reads a fraction
	if err != nil {
		panic(err)
	}
	return at
}

func layout(layout string, zone *time.Location) form {
	return func(s string) string { return quote(timeOf(s).In(zone).Format(layout)) }
}

// temporal returns a type whose server prints the given number of digits of a second's fraction.
func temporal(columnType string, digits int) sample {
	step := time.Second / time.Duration(math.Pow10(digits))
	printed := serverTime
	if digits > 0 {
		printed += "." + strings.Repeat("0", digits)
	}
	kiritimati := time.FixedZone("", 14*3600)
	out := sample{columnType: columnType,
		value: func(r *rand.Rand) string {
			at := time.Date(1971+r.IntN(66), 1, 1, 0, 0, r.IntN(366*86400), 0, time.UTC)
			fraction := time.Duration(r.Int64N(int64(time.Second/step))) * step
			return at.Add(fraction.Truncate([]time.Duration{1, time.Millisecond, time.Second}[r.IntN(3)])).Format(printed)
		},
		near: func(r *rand.Rand, s string) string {
			by := []time.Duration{step, -step, time.Second, time.Hour, -2 * time.Hour, 24 * time.Hour}
			return timeOf(s).Add(by[r.IntN(len(by))]).Format(printed)
		},
		forms: map[string]form{
			"server": quote, "Go": layout(time.RFC3339Nano, time.UTC), "Go elsewhere": layout(time.RFC3339Nano, kiritimati), "Laravel": layout("2006-01-02T15:04:05.000000Z", time.UTC),
			"Python": layout("2006-01-02 15:04:05.999999-07:00", kiritimati), "naive": layout("2006-01-02T15:04:05.999999", time.UTC), "Ruby": layout("2006-01-02 15:04:05.999999 UTC", time.UTC),
			"Jackson": layout("2006-01-02T15:04:05.000-07:00", kiritimati), "JavaScript": layout("2006-01-02T15:04:05.000Z", time.UTC),
			"milliseconds": func(s string) string { return strconv.FormatInt(timeOf(s).UnixMilli(), 10) },
			"seconds":      func(s string) string { at := timeOf(s); return fmt.Sprintf("%d.%09d", at.Unix(), at.Nanosecond()) },
			"list": func(s string) string {
				at := timeOf(s)
				return fmt.Sprintf("[%d,%d,%d,%d,%d,%d,%d]", at.Year(), at.Month(), at.Day(), at.Hour(), at.Minute(), at.Second(), at.Nanosecond())
			},
		}}
	if digits > 3 {
		out.same = func(written, a, b string) bool {
			millis := regexp.MustCompile(`\.\d{3}(\D|$)|^\d+$`).MatchString(written)
			return millis && timeOf(a).Truncate(time.Millisecond).Equal(timeOf(b).Truncate(time.Millisecond))
		}
	}
	return out
}

func text(columnType string) sample {
	letters := []rune("abcABC019 <>&'\"/\\é\u0301eЖ日🧀\u2028\t\ufffd{}[]:;")
	return sample{columnType: columnType,
		value: func(r *rand.Rand) string {
			out := make([]rune, r.IntN(8))
			for i := range out {
				out[i] = letters[r.IntN(len(letters))]
			}
			return string(out)
		},
		near: func(r *rand.Rand, s string) string {
			changes := []string{s + " ", " " + s, s + "0", strings.ToUpper(s), strings.ReplaceAll(s, "é", "e\u0301"), strings.TrimSpace(s), quote(s), "null"}
			return changes[r.IntN(len(changes))]
		},
		forms: map[string]form{"HTML escapes": quote, "all escaped": escaped}}
}

func bytesSample(columnType string, length func(*rand.Rand) int) sample {
	raw := func(s string) []byte { return []byte(s) }
	return sample{columnType: columnType,
		value: func(r *rand.Rand) string {
			out := make([]byte, length(r))
			for i := range out {
				out[i] = byte(r.Uint32())
			}
			return string(out)
		},
		near: func(r *rand.Rand, s string) string {
			if s == "" {
				return s
			}
			at := r.IntN(len(s))
			return s[:at] + string([]byte{s[at] ^ 1<<r.IntN(8)}) + s[at+1:]
		},
		forms: map[string]form{"hex": func(s string) string { return quote(hex.EncodeToString(raw(s))) }, "HEX": func(s string) string { return quote(strings.ToUpper(hex.EncodeToString(raw(s)))) }}}
}

func samples() []sample {
	floats := func(bits int) func(*rand.Rand) string {
		return func(r *rand.Rand) string {
			x := (r.Float64() - 0.5) * math.Pow10(r.IntN(20)-8)
			if bits == 32 {
				x = float64(float32(x))
			}
			return strconv.FormatFloat(x, 'g', -1, 64)
		}
	}
	number := func(s string) float64 { x, _ := strconv.ParseFloat(s, 64); return x }
	uuid := bytesSample("binary(16)", func(*rand.Rand) int { return 16 })
	uuid.forms["UUID"] = func(s string) string {
		h := hex.EncodeToString([]byte(s))
		return quote(h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:])
	}
	uuid.forms["base64"] = func(s string) string { return quote(base64.StdEncoding.EncodeToString([]byte(s))) }
	uuid.forms["base64 for URLs"] = func(s string) string { return quote(base64.RawURLEncoding.EncodeToString([]byte(s))) }
	yes := func(s string) string { return strconv.FormatBool(s == "1") }
	return []sample{
		{"tinyint(1)", between(0, 2), func(_ *rand.Rand, s string) string { return string('0' + '1' - s[0]) }, map[string]form{"number": plain, "text": quote, "boolean": yes}, nil},
		{"bit(1)", between(0, 2), func(_ *rand.Rand, s string) string { return string('0' + '1' - s[0]) }, map[string]form{"number": plain, "boolean": yes}, nil},
		integer("int", between(-1<<31, 1<<31)), integer("bigint", between(math.MinInt64/2, math.MaxInt64/2)), integer("year", between(1901, 2155)),
		{"decimal(20,4)", func(r *rand.Rand) string {
			return fmt.Sprintf("%d.%04d", (r.Int64N(1e9)-5e8)*[]int64{1, 100}[r.IntN(2)], r.IntN(1e4)*r.IntN(2))
		}, digit, map[string]form{"number": plain, "text": quote,
			"without zeros": func(s string) string { return strings.TrimRight(strings.TrimRight(s, "0"), ".") }, "with zeros": func(s string) string { return s + "00" }}, nil},
		{"double", floats(64), func(_ *rand.Rand, s string) string {
			return strconv.FormatFloat(math.Nextafter(number(s), 1), 'g', -1, 64)
		},
			map[string]form{"shortest": plain, "17 digits": func(s string) string { return strconv.FormatFloat(number(s), 'e', 16, 64) }, "text": quote}, nil},
		{"float", floats(32), func(_ *rand.Rand, s string) string {
			return strconv.FormatFloat(float64(math.Nextafter32(float32(number(s)), 1)), 'g', -1, 64)
		},
			map[string]form{"all digits": plain, "of 32 bits": func(s string) string { return strconv.FormatFloat(number(s), 'g', -1, 32) },
				"six digits": func(s string) string { return strconv.FormatFloat(number(s), 'g', 6, 64) }}, func(written, a, b string) bool {
				six := func(s string) string { return strconv.FormatFloat(number(s), 'e', 5, 64) }
				return len(strings.Trim(strings.NewReplacer("-", "", ".", "").Replace(strings.Split(written, "e")[0]), "0")) <= 6 && six(a) == six(b)
			}},
		text("varchar(50)"), text("enum('a')"), text("longtext"),
		{"date", func(r *rand.Rand) string { return time.Unix(r.Int64N(1<<31), 0).UTC().Format(time.DateOnly) },
			func(_ *rand.Rand, s string) string {
				return timeOf(s+" 00:00:00").AddDate(0, 0, 1).Format(time.DateOnly)
			},
			map[string]form{"plain": quote, "Laravel": func(s string) string { return quote(s + "T00:00:00.000000Z") }, "Go": func(s string) string { return quote(s + "T00:00:00Z") }}, nil},
		temporal("datetime", 0), temporal("datetime(3)", 3), temporal("datetime(6)", 6), temporal("timestamp", 0), temporal("timestamp(6)", 6),
		{"time(2)", func(r *rand.Rand) string {
			return fmt.Sprintf("%02d:%02d:%02d.%02d", r.IntN(24), r.IntN(60), r.IntN(60), r.IntN(100))
		}, digit,
			map[string]form{"plain": quote, "Rails": func(s string) string { return quote("2000-01-01T" + s + "0Z") }}, nil},
		uuid, bytesSample("varbinary(20)", func(r *rand.Rand) int { return r.IntN(20) }), bytesSample("binary(2)", func(*rand.Rand) int { return 2 }),
		{"json", func(r *rand.Rand) string {
			return fmt.Sprintf(`{"b": [%d, "<x>"], "a": {"c": null, "d": %d.50}}`, r.IntN(1e6), r.IntN(100))
		}, func(r *rand.Rand, s string) string {
			pair := [][2]string{{"<x>", "<X>"}, {".50", ".51"}, {"null", "false"}, {`"c"`, `"C"`}}[r.IntN(4)]
			return strings.Replace(s, pair[0], pair[1], 1)
		}, map[string]form{
			"other order": func(s string) string {
				var v any
				_ = json.Unmarshal([]byte(s), &v)
				b, _ := json.Marshal(v)
				return string(b)
			}, "in a text": quote}, nil},
	}
}

// A value in any form is equal to its row and to no other: not to a row that differs in the last digit, and not to a
// row of which another form looks the same.
func TestExaminer_AnyChangedValueIsADifferenceInEveryForm(t *testing.T) {
	t.Parallel()
	seed := tier.Seed()
	r := rand.New(rand.NewPCG(seed, 1))
	t.Logf("seed %d", seed)
	for _, s := range samples() {
		columns := []mapping.Column{{Name: "id", Type: "int", Kind: mapping.KindInteger, Bits: 32, KeyPart: 1}, mapping.NewColumn("v", s.columnType, true)}
		tb := table{Columns: columns}
		object, hash, single := tb.products(t, mapping.JSON, asIs, "v"), tb.products(t, mapping.Hash, asIs, "v"), tb.products(t, mapping.String, asIs, "v")
		for range 50 {
			stored := s.value(r)
			other := s.near(r, stored)
			for name, write := range s.forms {
				written := write(stored)
				check := func(now string, null bool) {
					row := &mapping.Row{Key: []string{"1"}, PK: []string{"1"}, Values: []mapping.Cell{{Bytes: []byte(now), Null: null}}}
					equal := now == stored && !null
					if !equal && !null && s.same != nil && s.same(written, stored, now) {
						return
					}
					for where, got := range map[string]mapping.Examined{
						"JSON":   examine(t, object, forms.Rules{}, row, holds([]byte(`{"x":1,"v":`+written+`}`))),
						"text":   examine(t, single, forms.Rules{}, row, holds([]byte(bare(written)))),
						"quoted": examine(t, single, forms.Rules{}, row, holds([]byte(written))),
						"PHP":    examine(t, single, forms.Rules{}, row, holds([]byte(fmt.Sprintf(`s:%d:"%s";`, len(bare(written)), bare(written))))),
						"hash":   examine(t, hash, forms.Rules{}, row, mapping.Actual{Type: mapping.TypeHash, Fields: []mapping.Field{{Name: "v", Value: []byte(bare(written))}}}),
					} {
						if unclear := where != "JSON" && (strings.Contains(got.Why, "in quotes") || strings.HasPrefix(bare(written), `"`)); (got.Verdict == mapping.Equal) != equal && !unclear {
							t.Errorf("%s in %s, form %q: %s of %q beside %q is %s %s", s.columnType, where, name, written, stored, now, got.Verdict, got.Why)
						}
					}
				}
				check(stored, false)
				check("", true)
				if other != stored {
					check(other, false)
				}
				if random := s.value(r); random != stored {
					check(random, false)
				}
				if t.Failed() {
					return
				}
			}
		}
	}
}

// bare returns a value as a field of a hash has it.
func bare(written string) string {
	var s string
	if json.Unmarshal([]byte(written), &s) == nil {
		return s
	}
	return written
}

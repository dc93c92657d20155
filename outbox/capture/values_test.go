package capture_test

import (
	"encoding/hex"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/mapping"
)

// valueType is a type whose rows are taken from the log, with values at its edges and a source of random ones.
type valueType struct {
	definition string
	edges      string // separated by |
	random     func(*rand.Rand) string
	mayBeRead  bool // some of its values are not certain
}

func randomInteger(r *rand.Rand) string {
	return strconv.FormatInt(r.Int64()>>r.IntN(64)*int64(1-2*r.IntN(2)), 10)
}

func randomDigits(r *rand.Rand, most int) string {
	digits := make([]byte, r.IntN(most+1))
	for i := range digits {
		digits[i] = "0000123456789"[r.IntN(13)]
	}
	return string(digits)
}

func randomDecimal(whole, scale int) func(*rand.Rand) string {
	return func(r *rand.Rand) string {
		return "'" + "-"[:r.IntN(2)] + "0" + randomDigits(r, whole) + "." + randomDigits(r, scale) + "0'"
	}
}

func randomDouble(r *rand.Rand) string {
	if r.IntN(4) == 0 {
		return strconv.FormatFloat(math.Ldexp(r.NormFloat64(), r.IntN(140)-70), 'e', -1, 64)
	}
	return fmt.Sprintf("%s%d.%se%d", "-"[:r.IntN(2)], 1+r.IntN(9), randomDigits(r, 14)+"0", r.IntN(22)-6)
}

func randomMoment(first, last int) func(*rand.Rand) string {
	return func(r *rand.Rand) string {
		at := time.Date(first+r.IntN(last-first+1), time.January, 2+r.IntN(360), 0, 0, r.IntN(86_400), r.IntN(1e9), time.UTC)
		return at.Format("'2006-01-02 15:04:05.000000'")
	}
}

func randomTime(r *rand.Rand) string {
	return fmt.Sprintf("'%s%d:%02d:%02d.%s0'", "-"[:r.IntN(2)], r.IntN(838)>>r.IntN(11), r.IntN(60)>>r.IntN(7), r.IntN(60)>>r.IntN(7), randomDigits(r, 5))
}

// randomText has characters of one to four bytes. The server replaces those that a column's character set lacks.
func randomText(most int) func(*rand.Rand) string {
	characters := []rune("aZ0  \t\n\x00\x7f'\"\\%é€ÿŒß\u0081\u00a0中\u2028\ufffd😀")
	return func(r *rand.Rand) string {
		text := make([]rune, r.IntN(most+1))
		for i := range text {
			text[i] = characters[r.IntN(len(characters))]
		}
		return "_utf8mb4 x'" + hex.EncodeToString([]byte(string(text))) + "'"
	}
}

func randomBytes(most int) func(*rand.Rand) string {
	return func(r *rand.Rand) string {
		value := make([]byte, r.IntN(most+1))
		for i := range value {
			value[i] = []byte{0, ' ', byte(r.Uint32()), byte(r.Uint32())}[r.IntN(4)]
		}
		return "x'" + hex.EncodeToString(value) + "'"
	}
}

func randomBelow(limit uint64) func(*rand.Rand) string {
	return func(r *rand.Rand) string { return strconv.FormatUint(r.Uint64N(limit), 10) }
}

func valueTypes() []valueType {
	const (
		integers = "0|-1|1|-9223372036854775808|9223372036854775807|18446744073709551615" // the server cuts them to the range
		texts    = "''|' '|'a '|' a'|'NULL'"
		moments  = "0|'2024-00-00'|'1000-01-01'|'9999-12-31 23:59:59'|'1970-01-01 00:00:01'|'2038-01-19 03:14:07'|'2024-03-31 02:30:00.5'"
	)
	many := make([]string, 300)
	for i := range many {
		many[i] = fmt.Sprintf("'m%d'", i)
	}
	all := []valueType{
		{"BOOLEAN", "TRUE|FALSE|-128", randomInteger, false},
		{"DECIMAL(10,2)", "0|'-0.00'|-0.001|-0.01|99999999.99|-99999999.99", randomDecimal(8, 3), true},
		{"DECIMAL(4,4)", "0|0.0001|-0.9999", randomDecimal(0, 4), true},
		{"DECIMAL(18,0)", "0|1000000000|-999999999999999999", randomDecimal(18, 0), true},
		{"DECIMAL(18,9) UNSIGNED", "0|1|0.000000001", randomDecimal(9, 9), false},
		{"DECIMAL(65,30)", "0|1e30", randomDecimal(35, 30), true},
		{"DECIMAL(6,2) ZEROFILL", "0|1.5", randomDecimal(4, 2), false},
		{"DOUBLE", "0|-0e0|0.1|1e-4|9.99e-5|1e14|1e15|999999999999999|123456789012345.6|0.000123456789012345|1.7976931348623157e308|5e-324", randomDouble, true},
		{"DOUBLE(12,3)", "0|0.1|-1.0005|1000", randomDouble, true},
		{"DOUBLE UNSIGNED ZEROFILL", "0|0.1|1000", randomDouble, true},
		{"BIT", "0|1", randomBelow(2), false},
		{"BIT(9)", "0|511", randomBelow(512), false},
		{"BIT(64)", "0|18446744073709551615", randomBelow(math.MaxUint64), false},
		{"YEAR", "0|1901|2155", randomBelow(2156), false},
		{"DATE", moments, randomMoment(1, 9999), false},
		{"BINARY(6)", "x''|x'00'|x'20'", randomBytes(6), false},
		{"BINARY(255)", "x''", randomBytes(255), false},
		{"VARBINARY(10)", "x''|x'00'|x'2020'", randomBytes(10), false},
		{"VARBINARY(300)", "x''", randomBytes(300), false},
		{"TINYBLOB", "x''", randomBytes(255), false},
		{"BLOB", "x''|REPEAT(x'ff', 65535)", randomBytes(300), false},
		{"MEDIUMBLOB", "x''|REPEAT(x'00', 70000)", randomBytes(20), false},
		{"LONGBLOB", "x''", randomBytes(20), false},
		{`ENUM('it''s', 'a\\b', 'x,y', '2', 'é', '', 'NULL', ' b', 'l\nf', 't\tb') CHARSET latin1`, "'none'", randomBelow(11), false},
		{`ENUM('中', '€', '"q"', '/*') CHARSET utf8mb4`, "'none'", randomBelow(5), false},
		{"ENUM(" + strings.Join(many, ",") + ")", "255|256|300", randomBelow(301), false},
		{"SET('a', 'it''s', 'é', '2', 'k', 'f', 'g', 'h', 'i')", "''|511", randomBelow(512), false},
		{"SET(" + strings.Join(many[:64], ",") + ")", "''|'m63'|'m0,m63'", randomBelow(math.MaxInt64), false},
		{"INT INVISIBLE", integers, randomInteger, false},
		{"INT NOT NULL DEFAULT 7", "DEFAULT", randomInteger, false},
		{"TIMESTAMP(3) NULL DEFAULT CURRENT_TIMESTAMP(3) ON UPDATE CURRENT_TIMESTAMP(3)", "DEFAULT", randomMoment(1971, 2037), false},
	}
	for _, name := range []string{"TINYINT", "SMALLINT", "MEDIUMINT", "INT", "BIGINT"} {
		for _, option := range []string{"", " UNSIGNED", "(12) ZEROFILL"} {
			all = append(all, valueType{name + option, integers, randomInteger, false})
		}
	}
	for digits := range 7 {
		all = append(all,
			valueType{fmt.Sprintf("DATETIME(%d)", digits), moments, randomMoment(1, 9998), false},
			valueType{fmt.Sprintf("TIMESTAMP(%d) NULL", digits), moments, randomMoment(1971, 2037), false},
			valueType{fmt.Sprintf("TIME(%d)", digits), "0|'838:59:59'|'-838:59:59'|'-00:00:00.000001'|'-00:00:00.9'", randomTime, false})
	}
	for _, collation := range []string{"utf8mb4_bin", "utf8mb4_general_ci", "utf8mb3_general_ci", "latin1_swedish_ci", "latin1_bin", "ascii_general_ci"} {
		for name, length := range map[string]int{"CHAR(8)": 8, "CHAR(255)": 255, "VARCHAR(8)": 8, "VARCHAR(300)": 300, "TINYTEXT": 60, "TEXT": 300, "LONGTEXT": 20} {
			all = append(all, valueType{name + " COLLATE " + collation, texts, randomText(length), strings.HasPrefix(collation, "latin1")})
		}
	}
	for _, charset := range []string{"latin1", "ascii", "utf8mb3", "utf8mb4"} { // bytes that need not be characters
		all = append(all, valueType{"VARCHAR(4) CHARSET " + charset, "'a'|x'eda080'|x'81'|x'f09f9880'", randomBytes(4), true})
	}
	return all
}

// seedOf returns the seed of a test, which QUIESCE_SEED can set.
func seedOf(t *testing.T) uint64 {
	seed, err := strconv.ParseUint(os.Getenv("QUIESCE_SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64()
	}
	t.Logf("QUIESCE_SEED=%d", seed)
	return seed
}

func TestImages_AreByteForByteWhatASelectReturns(t *testing.T) {
	t.Parallel()
	const randomValues = 60
	seed := seedOf(t)
	w := newWorld(t)
	o := w.takeImages()
	types := valueTypes()
	rules := make([]*mapping.Mapping, len(types))
	for i, k := range types {
		table := fmt.Sprint("t", i)
		w.exec("CREATE TABLE " + table + " (id INT PRIMARY KEY, before_it VARCHAR(5) DEFAULT 'x', v " + k.definition + ", after_it INT DEFAULT 1)")
		spec := valuesOf(table, "v", "after_it")
		if strings.Contains(k.definition, "BINARY") || strings.Contains(k.definition, "BLOB") {
			spec.Columns[1].Binary = mapping.BinaryHex
		}
		rules[i] = w.put(spec)
	}
	w.follow()
	w.confirm(o, tablesOf(rules)...)
	for _, session := range []string{"SET sql_mode = '', time_zone = '+05:30'", "SET sql_mode = 'PAD_CHAR_TO_FULL_LENGTH', NAMES latin1"} {
		statements := []string{session}
		for i, k := range types {
			table := rules[i].Spec().Table
			random := rand.New(rand.NewPCG(seed, uint64(len(session)+len(k.definition))))
			values := append(strings.Split(k.edges, "|"), "NULL")
			for range randomValues {
				values = append(values, k.random(random))
			}
			for id := range values {
				values[id] = fmt.Sprintf("(%d, %s)", id, values[id])
			}
			// The second statement logs each row of the first one again, as the image after an update.
			statements = append(statements, "BEGIN", "DELETE FROM "+table, "INSERT IGNORE INTO "+table+" (id, v) VALUES "+strings.Join(values, ", "),
				"UPDATE "+table+" SET after_it = 2 WHERE id % 2 = 0", "COMMIT")
		}
		for chunk := 1; chunk < len(statements); chunk += 5 * 10 { // a reader that is behind for long would log events instead
			w.exec(append([]string{session}, statements[chunk:min(chunk+5*10, len(statements))]...)...)
			w.drain()
		}
		offered := o.take()
		for i, k := range types {
			if taken, all := w.compareImages(rules[i], offered); taken == 0 || taken < all && !k.mayBeRead {
				t.Errorf("%.60s: only %d of %d rows have an image; %s", k.definition, taken, all, w.whyRead(rules[i].Spec().Table))
			}
		}
	}
}

// compareImages fails the test for each row whose last image is not what a read returns. It returns how many of all rows have one.
func (w *world) compareImages(rule *mapping.Mapping, offered map[fsm.RowRef][]*mapping.Image) (taken, all int) {
	w.Helper()
	rows := must(w.source.ReadChunk(w.Context(), rule, nil, 1000))
	for _, read := range rows {
		images := offered[fsm.RowRef{Mapping: rule.Spec().Table, PK: mapping.EncodeKey(read.Key)}]
		if len(images) == 0 || images[len(images)-1] == nil {
			continue
		}
		taken++
		row, fits := rule.RowOf(read.Key, images[len(images)-1])
		if !fits || row == nil {
			w.Errorf("the image of row %s does not fit %+v", read.Key, rule.Columns())
			continue
		}
		same := row.Excluded == read.Excluded && len(row.Values) == len(read.Values)
		for i, cell := range row.Values {
			same = same && cell.Null == read.Values[i].Null && string(cell.Bytes) == string(read.Values[i].Bytes)
		}
		if !same {
			w.Errorf("%.60s %v: the log gives %.200q (excluded: %t), and a SELECT %.200q (%t)", rule.Columns()[1].Type, rule.Where(),
				cellsText(row.Values), row.Excluded, cellsText(read.Values), read.Excluded)
		}
	}
	return taken, len(rows)
}

func TestImages_MeetTheConditionsThatTheServerSaysTheyMeet(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	o := w.takeImages()
	conditions := []mapping.Condition{{Column: "v", Op: mapping.WhereIn, Values: []mapping.Literal{"-10", "0", "true"}},
		{Column: "v", Op: mapping.WhereIsNull}, {Column: "v", Op: mapping.WhereNotNull},
		{Column: "gone", Op: mapping.WhereIsNull}, {Column: "day", Op: mapping.WhereIsNull}, {Column: "day", Op: mapping.WhereNotNull}}
	for _, op := range []string{"=", "!=", "<", "<=", ">", ">="} {
		conditions = append(conditions, mapping.Condition{Column: "v", Op: op, Value: new(mapping.Literal("-9"))},
			mapping.Condition{Column: "big", Op: op, Value: new(mapping.Literal("9223372036854775808"))})
	}
	var rules []*mapping.Mapping
	inserts := []string{"SET sql_mode = ''"}
	for i, c := range conditions {
		table := fmt.Sprint("t", i)
		w.exec("CREATE TABLE " + table + " (id INT PRIMARY KEY, v INT, big BIGINT UNSIGNED, gone DATETIME(3), day DATE NOT NULL)")
		spec := valuesOf(table, "v")
		spec.Where = []mapping.Condition{c}
		rules = append(rules, w.put(spec))
		inserts = append(inserts, "INSERT INTO "+table+` VALUES (1, NULL, NULL, NULL, 0), (2, -10, 0, 0, NOW()), (3, -9, 9223372036854775808, NOW(), 0),
			(4, -8, 9223372036854775807, NULL, 0), (5, 0, 18446744073709551615, NULL, 0), (6, 1, 99, NULL, 0), (7, 100, 10000000000000000000, NULL, 0)`)
	}
	w.follow()
	w.confirm(o, tablesOf(rules)...)
	w.exec(inserts...)
	w.drain()
	offered := o.take()
	for _, rule := range rules {
		if taken, all := w.compareImages(rule, offered); taken != all {
			t.Errorf("%v: only %d of %d rows have an image", rule.Where(), taken, all)
		}
	}
}

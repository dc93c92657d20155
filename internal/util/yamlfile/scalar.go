package yamlfile

import (
	"errors"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"
)

// The forms of values, as messages name them.
const (
	FormDuration = "a duration, such as 500ms, 10s, 1h30m or 7d"
	FormNumber   = "a whole number without a unit"
	FormBool     = "true or false"
)

func formOf(t reflect.Type) string {
	switch {
	case t == reflect.TypeFor[time.Duration]():
		return FormDuration
	case t.Kind() == reflect.Bool:
		return FormBool
	case t.Kind() == reflect.Float64:
		return "a number, such as 0.01"
	case t.Kind() == reflect.String:
		return "one value: check the indentation, and put a text with a colon in quotes"
	}
	return FormNumber
}

func (d *decoding) scalar(n *yaml.Node, at Place, out reflect.Value) {
	text := n.Value
	var err error
	if n.Tag == "!!binary" && n.Decode(&text) != nil {
		d.fault(at, "must be base64 after !!binary")
		return
	}
	if n.Style == 0 && typographic.MatchString(text) {
		d.fault(at, `has typographic quotes, which count as a part of the value: write "`)
	}

	if d.Text != nil {
		if text, err = d.Text(at, text); err != nil {
			d.fault(at, "%w", err)
			return
		}
	}

	switch {
	case out.Kind() == reflect.String:
		out.SetString(text)
	case out.Kind() == reflect.Bool:
		var on bool
		on, err = ParseBool(text)
		out.SetBool(on)
	case out.Type() == reflect.TypeFor[time.Duration]():
		var span time.Duration
		span, err = ParseDuration(text)
		out.SetInt(int64(span))
	default:
		err = d.number(strings.TrimSpace(text), at, out)
	}
	if err != nil {
		d.fault(at, "must be %s", formOf(out.Type()))
	}
}

var typographic = regexp.MustCompile(`^[“”„‘’].*[“”‘’]$`)

// number reads a whole number in any of YAML's spellings. A spelling that loses a fraction, or is octal only by a
// leading zero, is a fault.
func (d *decoding) number(text string, at Place, out reflect.Value) error {
	n := yaml.Node{Kind: yaml.ScalarNode, Value: text}
	if isNull(&n) {
		return strconv.ErrSyntax
	}
	if err := n.Decode(out.Addr().Interface()); err != nil {
		return err
	}
	decimal, err := strconv.ParseFloat(strings.ReplaceAll(text, "_", ""), 64)
	switch {
	case err != nil || !out.CanInt():
	case decimal != float64(out.Int()) || grouped.MatchString(text):
		d.fault(at, "would count as %d: write a whole number without a leading zero or a point", out.Int())
	}
	return nil
}

// grouped matches a number whose point may separate thousands.
var grouped = regexp.MustCompile(`^[1-9]\d{0,2}\.000$`)

// ParseBool reads true or false, also as yes or no, on or off, and 1 or 0, in any case.
func ParseBool(text string) (bool, error) {
	switch strings.ToLower(strings.TrimSpace(text)) {
	case "true", "t", "yes", "y", "on", "1":
		return true, nil
	case "false", "f", "no", "n", "off", "0":
		return false, nil
	}
	return false, strconv.ErrSyntax
}

var (
	durationPart = regexp.MustCompile(`^(\d+(?:\.\d+)?)\s*([a-z]+)\s*`)
	units        = map[string]time.Duration{
		"ms": time.Millisecond, "msec": time.Millisecond, "millisecond": time.Millisecond,
		"s": time.Second, "sec": time.Second, "second": time.Second,
		"m": time.Minute, "min": time.Minute, "minute": time.Minute,
		"h": time.Hour, "hr": time.Hour, "hour": time.Hour,
		"d": 24 * time.Hour, "day": 24 * time.Hour, "w": 7 * 24 * time.Hour, "week": 7 * 24 * time.Hour,
	}
	errDuration = errors.New("not " + FormDuration)
)

// ParseDuration reads what [time.ParseDuration] does, and also days, weeks, spaces and units in words. Only 0 needs no
// unit.
func ParseDuration(text string) (time.Duration, error) {
	text = strings.TrimSpace(text)
	if span, err := time.ParseDuration(text); err == nil {
		return span, nil
	}

	var sum float64
	for more := true; more; more = text != "" {
		part := durationPart.FindStringSubmatch(text)
		if part == nil {
			return 0, errDuration
		}

		unit, known := units[part[2]]
		if !known {
			unit, known = units[strings.TrimSuffix(part[2], "s")]
		}
		count, err := strconv.ParseFloat(part[1], 64)
		if sum += count * float64(unit); !known || err != nil || sum >= 1<<63 {
			return 0, errDuration
		}
		text = text[len(part[0]):]
	}
	return time.Duration(sum), nil
}

const keyRunesMax = 64

// visible returns an unknown key for a message: short, and with escapes for what cannot be seen.
func visible(key string) string {
	if utf8.RuneCountInString(key) > keyRunesMax {
		key = string([]rune(key)[:keyRunesMax]) + "…"
	}
	quoted := strconv.Quote(key)
	return quoted[1 : len(quoted)-1]
}

// suggestion names the setting that was probably meant, or else all of them.
func suggestion(key string, names []string) string {
	best, least := "", min(3, len(key)/2+1)
	for _, name := range names {
		if len(key) > keyRunesMax {
			break
		}
		if n := edits(key, name); n < least || (best == "" && strings.HasPrefix(name, key+"_")) {
			best, least = name, min(n, least)
		}
	}
	if best != "" {
		return "did you mean " + best + "?"
	}
	return "the settings here are " + strings.Join(names, ", ")
}

// edits returns the Levenshtein distance of two texts, in bytes.
func edits(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			if a[i] != b[j] {
				diagonal++
			}
			diagonal, row[j+1] = row[j+1], min(diagonal, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}

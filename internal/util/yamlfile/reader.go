package yamlfile

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/quiescehq/quiesce/internal/util/textfile"
)

const (
	faultsMax = 20
	visitsMax = 1 << 20  // values, counted each time that an alias repeats them
	bytesMax  = 32 << 20 // of those values and their names
	mergesMax = 32       // levels of <<
)

// Place is where a value is in a file.
type Place struct {
	Line    int
	Setting string // such as sources.main.dsn or where[0].op; empty for the whole file
}

// String returns the beginning of a message.
func (p Place) String() string {
	if p.Setting == "" {
		return fmt.Sprintf("line %d", p.Line)
	}
	return fmt.Sprintf("line %d: %s", p.Line, p.Setting)
}

// Name returns the last part of the setting, such as dsn.
func (p Place) Name() string { return p.Setting[strings.LastIndexByte(p.Setting, '.')+1:] }

func (p Place) below(key *yaml.Node, name string) Place {
	return Place{key.Line, strings.TrimPrefix(p.Setting+"."+name, ".")}
}

// Reader reads one kind of file.
//
// A pointer to a struct with the tag form:"switch" also takes true, for an empty struct, and false, but no empty value.
// A struct that has a field with the tag form:"alone" also takes the value of that field alone.
type Reader struct {
	Tag string // of the struct fields that name the keys: yaml or json
	// QuotedItem lets any text in quotes stand for a list with that one item, even if it has a comma or a space.
	QuotedItem bool
	// Extensions lets the top of a file have keys that begin with x-. They hold anchors, and are read only through aliases.
	Extensions bool
	// Text returns what is read in place of a single value. It may be nil.
	Text func(at Place, written string) (string, error)

	// IgnoresNull leaves a setting that is spelled null out of the lines, as if the text did not name it.
	IgnoresNull bool
}

// Decode reads UTF-8 text into the struct to which into points. Fields that the text does not name stay unchanged. It
// returns the line of each setting that the text names.
func (r Reader) Decode(text []byte, into any) (lines map[string]int, err error) {
	d := &decoding{Reader: r, source: textfile.Lines(string(text)), lines: map[string]int{}}
	if root := d.parse(text); root != nil {
		d.value(root, Place{Line: root.Line}, reflect.ValueOf(into).Elem(), false)
	}
	return d.lines, errors.Join(d.faults...)
}

// decoding is one call of Decode.
type decoding struct {
	Reader
	source  []string
	lines   map[string]int
	faults  []error
	visits  int
	bytes   int
	stopped bool
}

func (d *decoding) fault(at Place, format string, a ...any) {
	if !d.stopped {
		d.faults = append(d.faults, fmt.Errorf("%s: %w", at, fmt.Errorf(format, a...)))
		d.stopped = len(d.faults) >= faultsMax
	}
}

func (d *decoding) stop(at Place, format string, a ...any) {
	d.fault(at, format, a...)
	d.stopped = true
}

// visit counts a value, and reports whether reading goes on.
func (d *decoding) visit(n *yaml.Node, at Place) bool {
	if d.visits++; d.visits > visitsMax {
		d.stop(at, "aliases repeat more than %d values", visitsMax)
	}
	d.bytes += len(at.Setting) + len(resolved(n).Value)
	if d.bytes > bytesMax {
		d.stop(Place{Line: at.Line}, "aliases repeat more than %d MiB of names and values: shorten them, or split the file", bytesMax>>20)
	}
	return !d.stopped
}

func resolved(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		return n.Alias
	}
	return n
}

func isNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

func (d *decoding) value(n *yaml.Node, at Place, out reflect.Value, isSwitch bool) {
	if n = resolved(n); !d.visit(n, at) {
		return
	}
	if isNotGiven := d.IgnoresNull && isNull(n) && n.Value != ""; at.Setting != "" && !isNotGiven {
		d.lines[at.Setting] = at.Line
	}

	switch kind := out.Kind(); {
	case n.Kind == yaml.ScalarNode && d.swallowed(n, at):
	case isNull(n) && n.Value == "" && isSwitch:
		d.fault(at, "is empty: write true or false, or indent its settings below it")
	case isNull(n):
	case isSwitch && kind == reflect.Pointer && n.Kind == yaml.ScalarNode:
		var on bool
		if d.scalar(n, at, reflect.ValueOf(&on).Elem()); on {
			out.Set(reflect.New(out.Type().Elem()))
		}
	case kind == reflect.Pointer:
		out.Set(reflect.New(out.Type().Elem()))
		d.value(n, at, out.Elem(), false)
	case n.Kind == yaml.ScalarNode && aloneField(out.Type()) != nil:
		d.scalar(n, at, out.FieldByIndex(aloneField(out.Type())))
	case kind == reflect.Struct:
		d.fields(n, at, out)
	case kind == reflect.Map:
		d.named(n, at, out)
	case kind == reflect.Slice:
		d.list(n, at, out)
	case n.Kind != yaml.ScalarNode && n.Style&yaml.FlowStyle != 0 && kind == reflect.String:
		d.fault(at, "must be one value; a text that begins with { or [ needs quotes")
	case n.Kind != yaml.ScalarNode:
		d.fault(at, "must be %s", formOf(out.Type()))
	default:
		d.scalar(n, at, out)
	}
}

// aloneField returns the index of the field that may stand for its whole struct, or nil.
func aloneField(t reflect.Type) []int {
	if t.Kind() != reflect.Struct {
		return nil
	}
	for field := range t.Fields() {
		if field.Tag.Get("form") == "alone" {
			return field.Index
		}
	}
	return nil
}

var commentForValue = regexp.MustCompile(`^[^#]*:\s+#[^\s#]\S*\s*$`)

// swallowed reports whether YAML has taken a value for syntax, because it begins with a special character. That is a fault.
func (d *decoding) swallowed(n *yaml.Node, at Place) bool {
	var first string
	switch {
	case n.Style&yaml.TaggedStyle != 0 && !strings.HasPrefix(n.Tag, "!!"):
		first = "!"
	case n.Value != "":
		return false
	case n.Style&yaml.FoldedStyle != 0:
		first = ">"
	case n.Style&yaml.LiteralStyle != 0:
		first = "|"
	case n.Anchor != "" && isNull(n):
		first = "&"
	case isNull(n) && at.Line <= len(d.source) && commentForValue.MatchString(d.source[at.Line-1]):
		first = "#"
	default:
		return false
	}
	d.fault(at, "a value that begins with %s needs quotes", first)
	return true
}

func (d *decoding) list(n *yaml.Node, at Place, out reflect.Value) {
	items := n.Content
	kind := out.Type().Elem().Kind()
	switch ofTexts := kind == reflect.String || aloneField(out.Type().Elem()) != nil; {
	case n.Kind == yaml.SequenceNode:
	case kind == reflect.Struct && n.Kind == yaml.MappingNode && len(n.Content) > 0:
		items = []*yaml.Node{n}
	case ofTexts && n.Kind == yaml.ScalarNode && n.Value != "" && !strings.ContainsAny(n.Value, ", "):
		items = []*yaml.Node{n}
	case ofTexts && d.QuotedItem && n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0:
		items = []*yaml.Node{n}
	case ofTexts:
		d.fault(at, "must be a list, such as [a, b]")
		return
	default:
		d.fault(at, "must be a list: begin each item with a dash and a space")
		return
	}

	out.Set(reflect.MakeSlice(out.Type(), 0, len(items)))
	for i, item := range items {
		if d.stopped {
			return
		}
		here := Place{item.Line, fmt.Sprintf("%s[%d]", at.Setting, i)}
		if isNull(resolved(item)) {
			d.fault(here, "is empty: remove the item, or put it in quotes if it is a text")
			continue
		}

		element := reflect.New(out.Type().Elem()).Elem()
		d.value(item, here, element, false)
		out.Set(reflect.Append(out, element))
	}
}

// named reads a map whose keys are names of the author's choice.
func (d *decoding) named(n *yaml.Node, at Place, out reflect.Value) {
	if n.Kind != yaml.MappingNode {
		d.fault(at, "must have names with their settings, such as {main: {…}}")
		return
	}
	out.Set(reflect.MakeMap(out.Type()))
	for _, p := range d.pairs(n, at, func(key string) string { return key }, 0) {
		element := reflect.New(out.Type().Elem()).Elem()
		d.value(p.value, at.below(p.key, p.name), element, false)
		out.SetMapIndex(reflect.ValueOf(p.name), element)
	}
}

func (d *decoding) fields(n *yaml.Node, at Place, out reflect.Value) {
	names, fields := d.fieldsOf(out.Type())
	if n.Kind != yaml.MappingNode {
		d.fault(at, "must have settings, each with a colon and a space, such as {%s: …}", names[0])
		return
	}

	spelled := func(key string) string { return strings.ReplaceAll(strings.ToLower(key), "-", "_") }
	for _, p := range d.pairs(n, at, spelled, 0) {
		field, known := fields[p.name]
		switch {
		case d.stopped:
			return
		case d.Extensions && at.Setting == "" && strings.HasPrefix(p.key.Value, "x-"):
		case known:
			d.value(p.value, at.below(p.key, p.name), out.FieldByIndex(field.Index), field.Tag.Get("form") == "switch")
		case strings.HasPrefix(p.key.Value, "//"): // within braces, a key may have several lines
			d.fault(Place{Line: p.key.Line}, "remove this line: a comment begins with #, not with //")
		case n.Style&yaml.FlowStyle != 0 && isNull(p.value) && p.value.Value == "": // the key may be a part of a password
			d.fault(Place{p.key.Line, at.Setting}, "a value with a comma needs quotes, and a colon needs a space after it")
		default:
			d.fault(at.below(p.key, visible(p.key.Value)), "unknown setting; %s", suggestion(p.name, names))
		}
	}
}

func (d *decoding) fieldsOf(t reflect.Type) (names []string, fields map[string]reflect.StructField) {
	fields = map[string]reflect.StructField{}
	for _, field := range reflect.VisibleFields(t) { // also those of embedded structs
		if name, _, _ := strings.Cut(field.Tag.Get(d.Tag), ","); name != "" && name != "-" {
			names, fields[name] = append(names, name), field
		}
	}
	return names, fields
}

type pair struct {
	name       string
	key, value *yaml.Node
}

// pairs returns the keys and values of a mapping, and then those that it takes from others with <<.
func (d *decoding) pairs(n *yaml.Node, at Place, spelled func(string) string, depth int) (out []pair) {
	seen := map[string]int{}
	var merged []*yaml.Node
	for i := 0; i+1 < len(n.Content) && d.visit(n.Content[i], at); i += 2 {
		key, value := resolved(n.Content[i]), resolved(n.Content[i+1])
		name := spelled(key.Value)
		switch {
		case key.Kind != yaml.ScalarNode:
			d.fault(Place{key.Line, at.Setting}, "a text that begins with { or [ needs quotes")
		case seen[name] != 0:
			d.stop(at.below(key, visible(name)), "is already set in line %d: remove one of the two", seen[name])
		case key.Tag == "!!merge" && value.Kind == yaml.SequenceNode:
			merged = value.Content
		case key.Tag == "!!merge":
			merged = []*yaml.Node{value}
		default:
			out = append(out, pair{name, key, value})
		}
		seen[name] = key.Line
	}

	for _, other := range merged {
		if other = resolved(other); other.Kind != yaml.MappingNode || depth == mergesMax {
			d.stop(Place{other.Line, at.Setting}, "<< must name other settings, such as *defaults")
		}
		if !d.visit(other, at) {
			return nil
		}
		for _, p := range d.pairs(other, at, spelled, depth+1) {
			if seen[p.name] == 0 {
				out, seen[p.name] = append(out, p), p.key.Line
			}
		}
	}
	return out
}

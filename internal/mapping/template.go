package mapping

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/client/keycase"
)

const (
	// KeyBytesMax is the length of the longest data key, unless the types of its columns alone need more.
	KeyBytesMax = 512

	integerTextBytesMax = 20 // -9223372036854775808 and 18446744073709551615
)

// template is a parsed key template: literal[0] part[0] literal[1] … part[n-1] literal[n].
type template struct {
	literals []string
	parts    []int // index into the key columns

	spellings []spelling // of the parts

	escapes bool // see EscapePercent
	adopted bool // its keys are only invalidated, so rows may share one, and it may be as long as the application makes it

	forms []partForm // of the parts; set when the template is bound to its columns
	long  bool       // its columns may need more than KeyBytesMax

	declared int    // position in Spec.Templates; -1 for a prefix
	open     bool   // it is one of Spec.Prefixes, and stands for all keys that begin with its text
	compared bool   // see Spec.Compare
	lower    []bool // the parts that it has in lower case, for FoldBoth; nil: none
}

// parseTemplate parses a template such as "order:{id}". A doubled brace is a brace of the key itself, so that a key can
// have a hash tag: "{{user:{id}}}:profile". With an error, the result has the parts that were read so far.
func parseTemplate(s string, keyColumns []string) (template, error) {
	if err := checkTemplateText(s); err != nil {
		return template{}, err
	}
	var t template
	var literal strings.Builder
	for rest := s; ; {
		brace := strings.IndexAny(rest, "{}")
		if brace < 0 {
			literal.WriteString(rest)
			t.literals = append(t.literals, literal.String())
			return t, t.checkParts(keyColumns)
		}
		literal.WriteString(rest[:brace])
		if doubled := rest[brace : brace+1]; strings.HasPrefix(rest[brace+1:], doubled) {
			literal.WriteString(doubled)
			rest = rest[brace+2:]
			continue
		}
		if rest[brace] == '}' {
			return template{}, errors.New("has a } without its {; a brace of the key itself is written twice")
		}
		inner, after, closed := strings.Cut(rest[brace+1:], "}")
		if !closed {
			return template{}, errors.New("has a { without its }; a brace of the key itself is written twice")
		}
		name, spelled := splitSpelling(inner, keyColumns)
		part := slices.Index(keyColumns, name)
		if part < 0 {
			return t, unknownColumnError(inner)
		}
		if name != inner && !slices.Contains(Spellings, spelled) {
			t.parts = append(t.parts, part)
			return t, fmt.Errorf("has {%s}, but the spellings of a column are %s", inner, strings.Join(Spellings, ", "))
		}
		t.spellings = append(t.spellings, spelling{name: spelled})
		t.literals, t.parts = append(t.literals, literal.String()), append(t.parts, part)
		literal.Reset()
		rest = after
	}
}

// unknownColumnError means that a template names an unknown column. Its value is that name.
type unknownColumnError string

func (e unknownColumnError) Error() string {
	return fmt.Sprintf("names {%s}, which is not a key column", string(e))
}

// UnknownColumn returns the first name in a key template that is none of a table's columns.
func UnknownColumn(text string, columns []string) (name string, found bool) {
	_, err := parseTemplate(members(text, columns)[0], columns)
	unknown, found := errors.AsType[unknownColumnError](err)
	return string(unknown), found
}

// TemplateColumns returns those of a table's columns that a key template names. If it is invalid, these are the ones before
// its fault, so that a mapping with these key columns reports that fault and no other.
func TemplateColumns(text string, columns []string) (named []string) {
	t, _ := parseTemplate(members(text, columns)[0], columns) // Validate reports the fault
	for _, part := range t.parts {
		if !slices.Contains(named, columns[part]) {
			named = append(named, columns[part])
		}
	}
	return named
}

// Doubts returns what is valid in the key templates, but hardly meant.
func (s Spec) Doubts() []Fault {
	var f faults
	if s.Mode == Invalidate && s.Fold == FoldLower {
		f.add("fold", "with lower, a key that has the row's own spelling is not removed; write both")
	}
	for i, text := range s.Templates() {
		meant, _ := s.MeantTemplate(text, s.keyColumns())
		if meant = strings.ReplaceAll(meant, "#{", "{"); meant != text {
			f.add(s.templateField(i), "%s looks like source code, but each key will have its signs literally; if you do not want that, write %s", text, meant)
		}
	}
	return f
}

// Wildcards returns the templates of mode invalidate that have a star, which users take for a wildcard although it is a letter.
func (s Spec) Wildcards() []Fault {
	var f faults
	for i, text := range s.Templates() {
		if s.Mode == Invalidate && strings.Contains(text, "*") {
			f.add(s.templateField(i), "has a *, but a template has no wildcards. List the texts that can stand there, as in %s",
				strings.Replace(text, "*", "{en|de|fr}", 1))
		}
	}
	return f
}

func checkTemplateText(s string) error {
	switch {
	case s == "":
		return errors.New("is empty")
	case len(s) > KeyBytesMax:
		return fmt.Errorf("is longer than %d bytes", KeyBytesMax)
	case !utf8.ValidString(s):
		return errors.New("is not UTF-8")
	case strings.ContainsFunc(s, isControl):
		return errors.New("holds a control character")
	}
	return nil
}

func (t template) checkParts(keyColumns []string) error {
	used := make([]bool, len(keyColumns))
	for i, part := range t.parts {
		if used[part] {
			return fmt.Errorf("names {%s} twice", keyColumns[part])
		}
		used[part] = true
		if i > 0 && t.literals[i] == "" {
			return fmt.Errorf("needs text between {%s} and {%s}, or two rows could share a key", keyColumns[t.parts[i-1]], keyColumns[part])
		}
	}
	return nil
}

// lacks returns the first key column that is not in the template, or "".
func (t template) lacks(keyColumns []string) string {
	for i, name := range keyColumns {
		if !slices.Contains(t.parts, i) {
			return name
		}
	}
	return ""
}

// partForm describes the text of a part, so that the end of the part can be found in a key.
type partForm struct {
	width    int    // of every value; 0 if it varies
	max      int    // in bytes; 0 for text, which is measured when it is rendered
	alphabet string // bytes that occur in a value, except for a leading minus sign; "" means any
	numeric  bool   // never empty, and may begin with a minus sign
	clock    bool   // the width is counted from the first colon, because the hours vary
}

const digitBytes = "0123456789"

func (c keyColumn) form() partForm {
	switch c.class {
	case keyInteger:
		return partForm{max: integerTextBytesMax, alphabet: digitBytes, numeric: true}
	case keyYear:
		return partForm{width: len("2024"), max: len("2024"), alphabet: digitBytes}
	case keyClock:
		width := len(":59:59") + min(c.Fsp, 1) + c.Fsp
		return partForm{width: width, max: len("-838") + width, alphabet: digitBytes + "-:.", clock: true}
	case keyDecimal:
		return partForm{max: max(c.Length, decimalDefaultDigits) + 3, alphabet: digitBytes + ".", numeric: true}
	case keyBinary:
		form := partForm{max: 2 * c.Length, alphabet: hexDigits}
		if c.Base() == "binary" {
			form.width = form.max
		}
		return form
	case keyDate:
		return fixed(len(dateForm))
	case keyDateTime:
		if c.Fsp > 0 {
			return fixed(len(datetimeForm) + 1 + c.Fsp)
		}
		return fixed(len(datetimeForm))
	case keyUUID:
		return fixed(uuidBytes)
	case keyInet4:
		return partForm{max: inet4BytesMax, alphabet: digitBytes + "."}
	case keyInet6:
		return partForm{max: inet6BytesMax, alphabet: hexDigits + ":."}
	}
	return partForm{}
}

func fixed(width int) partForm {
	return partForm{width: width, max: width, alphabet: hexDigits + "-: ."}
}

func (p partForm) text() bool { return p.alphabet == "" }

// bind combines the template with its columns. It refuses templates in which two rows could have the same key: after a
// part of variable width, the following text must show where the part ends. If the part is a text, that depends on its
// value: see refuses.
func (t *template) bind(columns []keyColumn) error {
	bytes := 0
	for i, part := range t.parts {
		form, err := t.spellings[i].bind(columns[part])
		if err != nil {
			return err
		}
		t.forms = append(t.forms, form)
		bytes += form.max
		if i+1 == len(t.parts) || form.width > 0 || form.text() {
			continue
		}
		if next := t.literals[i+1]; strings.IndexByte(form.alphabet, next[0]) >= 0 {
			return fmt.Errorf("needs text that does not start with %q between {%s} and {%s}, or two rows could share a key", next[:1], columns[part].Name, columns[t.parts[i+1]].Name)
		}
	}
	for _, literal := range t.literals {
		bytes += len(literal)
	}
	t.long = bytes > KeyBytesMax
	if t.long && !slices.ContainsFunc(t.parts, func(part int) bool { return columns[part].class == keyBinary }) {
		return fmt.Errorf("may render to %d bytes, more than %d: shorten its text", bytes, KeyBytesMax)
	}
	return nil
}

// spelled reports whether a part has a spelling.
func (t template) spelled() bool {
	return slices.ContainsFunc(t.spellings, func(s spelling) bool { return s.name != "" })
}

// varies reports whether a tuple with valid types may still have a key that is refused.
func (t template) varies(guardPrefix string) bool {
	return t.long || t.spelled() || slices.ContainsFunc(t.forms, partForm.text) || strings.HasPrefix(guardPrefix, t.literals[0])
}

func (t template) render(tuple []string) string {
	size := 0
	for _, literal := range t.literals {
		size += len(literal)
	}
	for _, part := range t.parts {
		size += len(tuple[part])
	}
	var b strings.Builder
	b.Grow(size)
	for i := range t.parts {
		b.WriteString(t.literals[i])
		b.WriteString(t.part(i, tuple))
	}
	b.WriteString(t.literals[len(t.literals)-1])
	return b.String()
}

// escaped reports whether a part is escaped. The last one never is, because the end of the key shows where it ends.
func (t template) escaped(i int) bool { return t.escapes && i+1 < len(t.parts) && t.forms[i].text() }

// part returns a part of a tuple as the key has it.
func (t template) part(i int, tuple []string) string {
	text := t.spellings[i].write(tuple[t.parts[i]])
	if t.lower != nil && t.lower[i] {
		text = keycase.Lower(text)
	}
	if t.escaped(i) {
		return escape(text, t.literals[i+1])
	}
	return text
}

// refuses returns the reason why the tuple has no key, or "". A text must not contain the literal that follows it, nor
// form it together with the following literal, as "xa" does before "aa". So the first occurrence of the literal always
// ends the part, and no two tuples share a key. An adopted template has no such rule.
func (t template) refuses(tuple []string, guardPrefix string) string {
	for i, part := range t.parts {
		if reason := t.spellings[i].refuses(tuple[part]); reason != "" {
			return fmt.Sprintf("part %d %s", part, reason)
		}
	}
	for i, part := range t.parts[:max(0, len(t.parts)-1)] {
		text, literal := t.part(i, tuple), t.literals[i+1]
		if !t.adopted && t.forms[i].text() && strings.Index(text+literal, literal) != len(text) {
			advice := "run quiesce cache add again with --escape percent"
			if t.escapes || strings.ContainsAny(literal[:1], "%0123456789ABCDEF") { // escapes consist of these
				advice = "put a colon between the parts of the key, with escape: percent"
			}
			return fmt.Sprintf("part %d holds or begins the separator %q, so that another row could share the key; %s", part, literal, advice)
		}
	}
	key := t.render(tuple)
	switch {
	case key == "":
		return "renders an empty key"
	case t.adopted && len(key) > KeyBytesMax && len(EncodeKey(tuple)) > longKeyBytesMax:
		return fmt.Sprintf("has values that need more than %d bytes in an event", longKeyBytesMax)
	case !t.adopted && t.long && len(EncodeKey(tuple)) > encodedKeyBytesMax:
		return fmt.Sprintf("has values that need more than %d bytes in an event; make keys of a shorter unique index", encodedKeyBytesMax)
	case !t.adopted && !t.long && len(key) > KeyBytesMax:
		return fmt.Sprintf("renders a key of %d bytes, more than %d", len(key), KeyBytesMax)
	case strings.HasPrefix(key, guardPrefix):
		return fmt.Sprintf("renders a key that begins with %q as guards do", guardPrefix)
	}
	return ""
}

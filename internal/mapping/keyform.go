package mapping

import (
	"cmp"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// A migration changes a table, and not the code with which an application builds its keys. If a column of a template goes from
// VARCHAR to VARBINARY, Quiesce invalidates pages:616263, while the application may go on with pages:abc. Only a person knows which
// form it uses now. So an adopted cache remembers the types for which its templates were declared, until a person confirms the new form.

// declaredType is the type that a column of a template had when the cache was declared.
type declaredType struct {
	Name      string `json:"name"`
	Type      string `json:"type"`
	Collation string `json:"collation,omitempty"`
}

func (d declaredType) column() Column {
	c := NewColumn(d.Name, d.Type, false)
	c.Collation = d.Collation
	return c
}

// declaredTypes returns the types that are remembered in the stored columns of a mapping.
func declaredTypes(columns []Column) (all []declaredType) {
	if len(columns) > 0 && columns[0].Declared != "" {
		_ = json.Unmarshal([]byte(columns[0].Declared), &all) // only KeepKeyForms writes it
	}
	return all
}

// Respelling describes a migration after which a key of an adopted cache has another form.
type Respelling struct {
	Template                 string
	Column, WasType, NowType string
	WasKey, NowKey           string // a made-up key in both forms

	Placeholder string // that probably gives the former form, such as {slug:text}; empty if there is none
}

// String returns the change as a sentence without a full stop. The types come last, because a stored text may be cut off.
func (r Respelling) String() string {
	return fmt.Sprintf("a key such as %q has become %q, because column %s was %s and is now %s", r.WasKey, r.NowKey, r.Column, r.WasType, r.NowType)
}

// StoredRespelling returns the change that the stored columns of a cache show. It returns false if they lack the declared types.
func (s Spec) StoredRespelling(stored []byte) (Respelling, bool) {
	var columns []Column
	_ = json.Unmarshal(stored, &columns) // without them, no change is known
	return s.Respelled(columns)
}

// KeepKeyForms adds the declared types to the result of a migration, as far as they matter for the keys. If a key has another form
// than it was declared with, the result has [Followed].Inactive.
func (s Spec) KeepKeyForms(was []Column, next Followed) Followed {
	if s.Mode != Invalidate || next.Changed != "" || len(next.Columns) == 0 {
		return next
	}

	marked := slices.Clone(next.Columns)
	for i := range marked {
		marked[i].Declared = ""
	}
	if outdated := s.outdatedTypes(was, marked); len(outdated) > 0 {
		encoded, _ := json.Marshal(outdated) // it has only texts
		marked[0].Declared = string(encoded)
	}

	change, isRespelled := s.Respelled(marked)
	if isRespelled {
		next.Inactive = strings.TrimSuffix(change.String()+"; "+next.Inactive, "; ")
		next.IsRespelled = true
	}
	next.Columns = marked

	// The keys in the declared form have missed all changes while they were not invalidated, deletions too.
	if _, wasRespelled := s.Respelled(was); wasRespelled && !isRespelled {
		next.Need = cmp.Or(next.Need, "its keys have their declared form again")
		next.KeepsKeys = false
	}
	return next
}

// WithDeclaredTypes returns the columns for a new declaration of an adopted cache. A template that it repeats keeps the types for which it
// was first declared, because a pipeline that applies the same file again knows nothing of a migration.
func (s Spec) WithDeclaredTypes(former Spec, stored, now []Column) []Column {
	sameTable := former.TableName() == s.TableName() && former.Source == s.Source
	if !sameTable || len(now) == 0 {
		return now
	}

	var repeated []string
	for _, text := range s.Templates() {
		if slices.Contains(former.Templates(), text) {
			repeated = append(repeated, TemplateColumns(text, s.keyColumns())...)
		}
	}

	kept := slices.DeleteFunc(declaredTypes(stored), func(d declaredType) bool { return !slices.Contains(repeated, d.Name) })
	if len(kept) == 0 {
		return now
	}
	encoded, _ := json.Marshal(kept) // it has only texts
	marked := slices.Clone(now)
	marked[0].Declared = string(encoded)
	return marked
}

// outdatedTypes returns the declared types of the templates' columns that the present columns no longer stand for.
func (s Spec) outdatedTypes(was, now []Column) (outdated []declaredType) {
	remembered := declaredTypes(was)
	for _, name := range s.templateColumns() {
		var declared declaredType
		if at := slices.IndexFunc(remembered, func(d declaredType) bool { return d.Name == name }); at >= 0 {
			declared = remembered[at]
		} else if c, existed := sameColumn(was, Column{Name: name}); existed {
			declared = declaredType{Name: name, Type: c.Type, Collation: c.Collation}
		} else {
			continue
		}

		// A dropped column is remembered too, because a migration may put a column of another type in its place.
		old := declared.column()
		c, exists := sameColumn(now, old)
		before, after := exampleParts(old, c, spelling{})
		sameClass := exists && old.Kind == c.Kind && (old.Kind == KindInteger || keyClasses[old.Base()] == keyClasses[c.Base()])
		if !sameClass || before != after || respectsCaseNow(old, c) {
			outdated = append(outdated, declared)
		}
	}
	return outdated
}

func (s Spec) templateColumns() (names []string) {
	for _, text := range s.Templates() {
		names = append(names, TemplateColumns(text, s.keyColumns())...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func respectsCaseNow(was, now Column) bool {
	return strings.HasSuffix(was.Collation, "_ci") && now.Collation != "" && !strings.HasSuffix(now.Collation, "_ci")
}

// ignoredCase reports whether a column was declared with a collation that ignores case, and has lost it since. The application
// may still write its text in lower case.
func ignoredCase(stored []Column, c Column) bool {
	return slices.ContainsFunc(declaredTypes(stored), func(d declaredType) bool { return d.Name == c.Name && respectsCaseNow(d.column(), c) })
}

// Respelled returns the first template whose keys have another form with the stored columns than they were declared with.
func (s Spec) Respelled(stored []Column) (Respelling, bool) {
	for _, declared := range declaredTypes(stored) {
		was := declared.column()
		now, exists := sameColumn(stored, was)
		column, unusable := now.asKey(true)
		if !exists || unusable != "" { // its templates are inactive
			continue
		}

		for _, text := range s.Templates() {
			if change, differs := s.respelledIn(text, was, column); differs {
				return change, true
			}
		}
	}
	return Respelling{}, false
}

func (s Spec) respelledIn(text string, was Column, now keyColumn) (change Respelling, differs bool) {
	names := s.keyColumns()
	t, _ := parseTemplate(s.members(text)[0], names) // Validate has checked it
	at := slices.Index(t.parts, slices.Index(names, was.Name))
	if at < 0 {
		return change, false
	}

	wasSpelled, nowSpelled := t.spellings[at], t.spellings[at]
	wasColumn, _ := was.asKey(true)
	_, wasErr := wasSpelled.bind(wasColumn)
	if _, err := nowSpelled.bind(now); err != nil || wasErr != nil { // the template is inactive
		return change, false
	}

	keyWith := func(value string) string {
		key := t.literals[0]
		for i, part := range t.parts {
			key += choose(i == at, value, "{"+names[part]+"}") + t.literals[i+1]
		}
		return key
	}
	before, after := exampleParts(was, now.Column, wasSpelled)
	change = Respelling{Template: text, Column: was.Name, WasType: was.Type, NowType: now.Type,
		WasKey: keyWith(wasSpelled.write(before)), NowKey: keyWith(nowSpelled.write(after))}

	if spelled := formerSpelling(was, now.Column); spelled != "" {
		change.Placeholder = "{" + was.Name + ":" + spelled + "}"
	}
	return change, change.WasKey != change.NowKey
}

// formerSpelling guesses from the lengths how a migration has turned a text into bytes. It returns the spelling that turns them back, or "".
func formerSpelling(text, bytes Column) string {
	switch {
	case text.Kind == KindBinary || bytes.Kind != KindBinary:
		return ""
	case bytes.Length == uuidDigits/2 && (text.Base() == "uuid" || text.Length >= uuidBytes):
		return spellUUID
	case text.takesAnyText() && text.Length == 2*bytes.Length:
		return spellUpperHex // digits in lower case have kept their form
	case bytes.Length >= text.Length:
		return spellText
	}
	return ""
}

const (
	exampleText   = "abc"
	exampleNumber = "2024"
	exampleUUID   = "0199c82c-c000-7abc-8def-0123456789ab"
)

// exampleParts returns one value as a tuple has it before and after its column has changed. The results differ if any value
// may be printed in another form.
func exampleParts(was, now Column, spelled spelling) (before, after string) {
	uuidHex := strings.ReplaceAll(exampleUUID, "-", "")

	switch wasBytes, isBytes := was.Kind == KindBinary, now.Kind == KindBinary; {
	case wasBytes && isBytes && spelled.isUUID():
		return uuidHex, uuidHex
	case wasBytes && isBytes:
		before = was.paddedHex("a")
		raw, _ := hex.DecodeString(before)
		return before, now.paddedHex(string(raw))
	case formerSpelling(was, now) == spellUUID:
		return exampleUUID, uuidHex
	case formerSpelling(now, was) == spellUUID:
		return uuidHex, exampleUUID
	case formerSpelling(was, now) == spellUpperHex:
		return strings.ToUpper(now.paddedHex("z")), now.paddedHex("z")
	case formerSpelling(now, was) == spellUpperHex:
		return was.paddedHex("z"), strings.ToUpper(was.paddedHex("z"))
	case isBytes:
		return was.examplePart(), now.paddedHex(was.examplePart())
	case wasBytes:
		return was.paddedHex(now.examplePart()), now.examplePart()

	case now.takesAnyText() && was.Zerofill(): // keys had no leading zeros
		return was.examplePart(), "0" + was.examplePart()
	case now.takesAnyText():
		return was.examplePart(), was.examplePart()
	case was.takesAnyText() && was.Length == uuidDigits && now.Base() == "uuid":
		return uuidHex, exampleUUID
	case was.takesAnyText():
		return now.looseExamplePart(), now.examplePart()
	}
	return was.examplePart(), now.examplePart()
}

// takesAnyText reports whether a column prints a text as it was stored.
func (c Column) takesAnyText() bool { return slices.Contains(free, c.Base()) || c.Base() == "set" }

// paddedHex returns bytes as a tuple has them. The server fills a BINARY with zero bytes, and cuts those off if it has no room.
func (c Column) paddedHex(raw string) string {
	if c.Base() == "binary" {
		raw = strings.TrimRight(raw, "\x00")
		raw += strings.Repeat("\x00", max(0, c.Length-len(raw)))
	}
	return hex.EncodeToString([]byte(raw))
}

// examplePart returns a value of a column that has no bytes. Types that print their common values alike have the same example.
func (c Column) examplePart() string {
	fraction := strings.TrimSuffix("."+strings.Repeat("0", c.Fsp+c.Scale), ".")
	switch class, _ := c.keyClass(true); class {
	case keyInteger, keyYear, keyDecimal:
		return exampleNumber + fraction
	case keyDate:
		return "2024-02-29"
	case keyDateTime:
		return "2024-02-29 00:00:00" + fraction
	case keyClock:
		return "08:30:00" + fraction
	case keyUUID:
		return exampleUUID
	case keyInet4:
		return "192.0.2.1"
	case keyInet6:
		return "2001:db8::1"
	}
	return exampleText
}

// looseExamplePart returns a text that the server converts to the value of examplePart, and then prints otherwise.
func (c Column) looseExamplePart() string {
	switch class, _ := c.keyClass(true); class {
	case keyDate, keyDateTime:
		return "2024-2-29"
	case keyClock:
		return "8:30"
	case keyUUID, keyInet6:
		return strings.ToUpper(c.examplePart())
	case keyInet4:
		return "192.0.2.001"
	}
	return "0" + exampleNumber
}

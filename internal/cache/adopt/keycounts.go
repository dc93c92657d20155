package adopt

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quiescehq/quiesce/internal/mapping"
)

const (
	// hole stands for a part that is cut out of a key. No key with a control character is counted.
	hole = "\x00"

	groupsMax   = 30_000 // of forms, and of shapes
	samplesMax  = 12     // keys of one group
	segmentsMax = 6      // at the end of a key, among which the columns of a composite index are looked for
	holesMax    = 3
	prefixesMax = 4 // words of a segment that may stand before a column's value

	frequentKeys = 100 // of one form
)

// group has the keys that are equal apart from some parts.
type group struct {
	name    string
	keys    uint64
	samples []string
	related bool     // its fixed parts name the table
	joined  bool     // it was made of other groups after the count; see widen.go
	wider   []string // see keyCounts.widerForms; nil until the group is frequent
}

// groups counts groups in bounded memory. When it is full, it forgets the smallest ones.
type groups map[string]*group

func (g groups) add(name, key string, related func(string) bool) {
	x := g[name]
	if x == nil {
		if len(g) == groupsMax {
			for _, small := range g.ranked()[groupsMax/3:] {
				delete(g, small.name)
			}
		}
		x = &group{name: name, related: related(name)}
		g[name] = x
	}
	x.add(key)
}

func (g *group) add(key string) {
	if slices.Contains(g.samples, key) { // a scan may return a key twice
		return
	}
	g.keys++
	if len(g.samples) < samplesMax {
		g.samples = append(g.samples, key)
	}
}

// ranked returns the groups with the most keys first. Among equal ones, those that name the table come first, and then the
// shorter ones.
func (g groups) ranked() []*group {
	return slices.SortedFunc(maps.Values(g), func(a, b *group) int {
		return cmp.Or(cmp.Compare(b.keys, a.keys), trueFirst(a.related, b.related), len(a.name)-len(b.name), cmp.Compare(b.name, a.name))
	})
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// keyCounts counts the keys of one database in several ways.
type keyCounts struct {
	stems         map[string]string // by the names of the tables
	widths        []int             // the numbers of columns of their composite indexes
	distinctStems []string
	known         vocabulary
	secretTables  []string // the spellings of the tables whose primary key looks secret

	forms   groups // by the key with holes where a column's value may stand
	tails   groups // by the key with a hole after its last colon, if several segments stand there, as in tag:Red Lamp
	shapes  groups // by the key with a hole for each word that looks like an id
	queries groups // of the keys that are SQL: by their prefix, a hole, and a table that they read, if that table is known
	java    groups // of the keys in Java's serialization: by the text before that

	ranked []*group // see rankedForms
}

func newKeyCounts(tables []string, widths []int) *keyCounts {
	c := &keyCounts{stems: map[string]string{}, widths: widths, known: vocabulary{}, forms: groups{}, tails: groups{},
		shapes: groups{}, queries: groups{}, java: groups{}}
	for _, table := range tables {
		c.stems[table] = stemOf(table)
		c.known.learn(table)
	}
	c.distinctStems = slices.Compact(slices.Sorted(maps.Values(c.stems)))
	return c
}

// javaMagic begins what Java's ObjectOutputStream writes.
const javaMagic = "\xac\xed\x00\x05"

func (c *keyCounts) add(key string) {
	if isOurs(key) || c.addQuery(key) {
		return
	}
	if before, _, isJava := strings.Cut(key, javaMagic); isJava && isPlain(before) {
		c.java.add(masked(before), key, func(string) bool { return true })
		return
	}
	if !isPlain(key) {
		return
	}

	c.shapes.add(c.known.shapeOf(key), key, c.namesTable)
	last := strings.LastIndexByte(key, ':') + 1
	if last > 0 && len(runs(key[last:], inSegment)) > 1 && !c.known.hasRandom(key) {
		c.tails.add(key[:last]+hole, key, c.namesTable)
	}

	for _, form := range c.formsToCount(key) {
		if g := c.forms[form]; g != nil {
			g.add(key)
		} else if !c.known.hasRandom(form) {
			c.forms.add(form, key, c.namesTable)
		}
	}
}

// rankedForms returns the forms to try. Keys with a long tail are often of another kind, so they do not join the samples of a
// form that other keys have. No key may be added afterwards.
func (c *keyCounts) rankedForms() []*group {
	if c.ranked == nil {
		all := maps.Clone(c.tails)
		maps.Copy(all, c.forms)
		c.ranked = all.ranked()
	}
	return c.ranked
}

// formsToCount returns the forms of a key. Most of them keep its id as fixed text, and hardly another key has them. So once many
// keys have shown which segment varies, it returns only the forms with a hole in that one.
func (c *keyCounts) formsToCount(key string) []string {
	segments := slices.DeleteFunc(segmentsOf(key), func(s span) bool { return c.isNumberedName(key[s.from:s.to]) })
	frequent := uint64(max(frequentKeys, 2*len(c.stems))) // many tables have a row with the same id
	for _, s := range slices.Backward(segments) {
		g := c.forms[key[:s.from]+hole+key[s.to:]]
		if g == nil || g.keys < frequent {
			continue
		}
		if g.wider == nil {
			g.wider = c.widerForms(g.name)
		}
		return append(formsWithin(key, []span{s}), g.wider...)
	}
	forms := formsWithin(key, segments)
	for _, width := range c.widths {
		forms = appendWithHoles(forms, key, segments, width)
	}
	return forms
}

// isNumberedName reports whether a segment is the name of a table such as item_07. Its number is no id, although more tables than
// rows would make it look like one.
func (c *keyCounts) isNumberedName(segment string) bool {
	isNumbered := !isDigit(rune(segment[0])) && strings.ContainsFunc(segment, isDigit)
	return isNumbered && c.known[strings.Join(wordsOf(segment), "")]
}

// widerForms returns those with further holes, for the composite indexes.
func (c *keyCounts) widerForms(form string) []string {
	wider := []string{}
	fixed := slices.DeleteFunc(segmentsOf(form), func(s span) bool { return form[s.from:s.to] == hole })
	for _, width := range c.widths {
		wider = appendWithHoles(wider, form, fixed, width-1)
	}
	return wider
}

// isPlain reports whether a text can be a part of a template.
func isPlain(text string) bool {
	return len(text) <= mapping.KeyBytesMax && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// namesTable reports whether a text has the name of one of the tables.
func (c *keyCounts) namesTable(text string) bool {
	text = letters(text)
	return slices.ContainsFunc(c.distinctStems, func(stem string) bool { return strings.Contains(text, stem) })
}

// stemOf returns the letters that the singular and the plural of a table's name share. It leaves out what stands before the last
// underscore, because Django and WordPress put a prefix there.
func stemOf(table string) string {
	stem := letters(table[strings.LastIndexByte(strings.TrimRight(table, "_0123456789"), '_')+1:])
	for _, ending := range []string{"ies", "es", "s", "y"} {
		if short, cut := strings.CutSuffix(stem, ending); cut && len(short) >= len("tag") {
			return short
		}
	}
	return stem
}

func letters(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsLetter(r) {
			return -1
		}
		return unicode.ToLower(r)
	}, text)
}

var word = regexp.MustCompile(`[\pL\d]+`)

// formsOf returns the key with a hole for each part that may be a column's value: a segment, the end of one, or a number.
func formsOf(key string) []string { return formsWithin(key, segmentsOf(key)) }

func formsWithin(key string, segments []span) []string {
	forms := make([]string, 0, 8)
	cut := func(from, to int) {
		isKnown := func(form string) bool { return len(form) == len(key)-to+from+1 && strings.Index(form, hole) == from }
		if !slices.ContainsFunc(forms, isKnown) {
			forms = append(forms, key[:from]+hole+key[to:])
		}
	}

	for _, s := range segments {
		part := key[s.from:s.to]
		cut(s.from, s.to)
		words, numbers := runs(part, inWord), runs(part, isDigit)
		for _, w := range words[:min(len(words), prefixesMax)] {
			cut(s.from+w.from, s.to)
		}

		if len(numbers) == 0 || vocabulary(nil).hasRandom(part) {
			continue
		}
		for _, n := range numbers[:min(len(numbers), prefixesMax)] {
			cut(s.from+n.from, s.from+n.to)
		}
	}
	return forms
}

func segmentsOf(key string) []span {
	segments := runs(key, inSegment)
	return segments[max(0, len(segments)-segmentsMax):]
}

// appendWithHoles appends the key with holes for each choice of n segments.
func appendWithHoles(forms []string, key string, segments []span, n int) []string {
	if n == 0 {
		return append(forms, key)
	}
	for last := n - 1; last < len(segments); last++ {
		s := segments[last]
		forms = appendWithHoles(forms, key[:s.from]+hole+key[s.to:], segments[:last], n-1)
	}
	return forms
}

// hasForm reports whether a key was counted for a form.
func hasForm(key, form string) bool {
	if before, isLast := strings.CutSuffix(form, ":"+hole); isLast && !strings.Contains(before, hole) { // the usual form
		return strings.HasPrefix(key, before) && strings.LastIndexByte(key, ':') == len(before)
	}
	if holes := strings.Count(form, hole); holes > 1 {
		return slices.Contains(appendWithHoles(nil, key, segmentsOf(key), holes), form)
	}
	return slices.Contains(formsOf(key), form)
}

// templateOf returns a form with the names of columns in its holes.
func templateOf(form string, columns []string) string {
	text := strings.NewReplacer("{", "{{", "}", "}}").Replace(form)
	for _, name := range columns {
		text = strings.Replace(text, hole, "{"+name+"}", 1)
	}
	return text
}

// shown returns a shape for people. It keeps short words that all samples share, such as the 1 in Django's :1:.
func (g *group) shown(known vocabulary) string {
	var all [][]string
	for _, key := range g.samples {
		all = append(all, word.FindAllString(key, -1))
	}
	at := -1
	return word.ReplaceAllStringFunc(g.samples[0], func(w string) string {
		at++
		varies := slices.ContainsFunc(all, func(words []string) bool { return words[at] != w })
		if known.isID(w) && (varies || len(w) > len("v10")) {
			return "*"
		}
		return w
	})
}

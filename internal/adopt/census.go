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
)

// group has the keys that are equal apart from some parts.
type group struct {
	name    string
	keys    uint64
	samples []string
	related bool // its fixed parts name the table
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
	if slices.Contains(x.samples, key) { // a scan may return a key twice
		return
	}
	if x.keys++; len(x.samples) < samplesMax {
		x.samples = append(x.samples, key)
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

// census counts the keys of one database in several ways.
type census struct {
	stems  map[string]string // by the names of the tables
	widths []int             // the numbers of columns of their composite indexes

	forms   groups // by the key with holes where a column's value may stand
	shapes  groups // by the key with a hole for each word that looks like an id
	queries groups // of the keys that are SQL: by their prefix, a hole, and a table that they read, if it is one of the census
	java    groups // of the keys in Java's serialization: by the text before that
}

func newCensus(tables []string, widths []int) *census {
	c := &census{stems: map[string]string{}, widths: widths, forms: groups{}, shapes: groups{}, queries: groups{}, java: groups{}}
	for _, table := range tables {
		c.stems[table] = stemOf(table)
	}
	return c
}

// javaMagic begins what Java's ObjectOutputStream writes.
const javaMagic = "\xac\xed\x00\x05"

func (c *census) add(key string) {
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
	c.shapes.add(word.ReplaceAllStringFunc(key, holeForID), key, c.namesTable)
	for _, form := range formsOf(key, c.widths) {
		if masked(form) == form {
			c.forms.add(form, key, c.namesTable)
		}
	}
}

// isPlain reports whether a text can be a part of a template.
func isPlain(text string) bool {
	return len(text) <= mapping.KeyBytesMax && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// namesTable reports whether a text has the name of one of the tables.
func (c *census) namesTable(text string) bool {
	text = letters(text)
	for _, stem := range c.stems {
		if strings.Contains(text, stem) {
			return true
		}
	}
	return false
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

var (
	segment = regexp.MustCompile(`[^:/|{}\[\],= ]+`)
	word    = regexp.MustCompile(`[\pL\d]+`)
	digits  = regexp.MustCompile(`\d+`)

	// random matches a UUID, a digest, a timestamp, or a long word that may be a secret.
	random     = regexp.MustCompile(`[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}|[\pL\d]{16,}|\d{12,}`)
	plainWords = regexp.MustCompile(`^(\p{Lu}?\p{Ll}{2,24}){1,5}$`)
)

// wordBytesMax is the length from which on letters are no longer taken for words such as subscriptionPlans.
const wordBytesMax = 20

func holeForID(word string) string {
	if masked(word) != word || digits.MatchString(word) {
		return hole
	}
	return word
}

// masked returns a text with a star for each part that looks random. Such a part is never shown, nor fixed in a template.
func masked(text string) string {
	return random.ReplaceAllStringFunc(text, func(part string) string {
		if len(part) < wordBytesMax && plainWords.MatchString(part) {
			return part
		}
		return "*"
	})
}

// formsOf returns the key with a hole for each part that may be a column's value: a segment, the end of one, or a number.
func formsOf(key string, widths []int) (forms []string) {
	cut := func(from, to int) {
		if form := key[:from] + hole + key[to:]; !slices.Contains(forms, form) {
			forms = append(forms, form)
		}
	}
	segments := segment.FindAllStringIndex(key, -1)
	segments = segments[max(0, len(segments)-segmentsMax):]
	for _, s := range segments {
		cut(s[0], s[1])
		for _, w := range word.FindAllStringIndex(key[s[0]:s[1]], prefixesMax) {
			cut(s[0]+w[0], s[1])
		}
		if part := key[s[0]:s[1]]; masked(part) == part {
			for _, n := range digits.FindAllStringIndex(key[s[0]:s[1]], prefixesMax) {
				cut(s[0]+n[0], s[0]+n[1])
			}
		}
	}
	for _, width := range widths {
		forms = append(forms, withHoles(key, segments, width)...)
	}
	return forms
}

// withHoles returns the key with holes for each choice of n segments.
func withHoles(key string, segments [][]int, n int) (forms []string) {
	if n == 0 {
		return []string{key}
	}
	for last := n - 1; last < len(segments); last++ {
		s := segments[last]
		forms = append(forms, withHoles(key[:s[0]]+hole+key[s[1]:], segments[:last], n-1)...)
	}
	return forms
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
func (g *group) shown() string {
	var all [][]string
	for _, key := range g.samples {
		all = append(all, word.FindAllString(key, -1))
	}
	at := -1
	return word.ReplaceAllStringFunc(g.samples[0], func(w string) string {
		at++
		varies := slices.ContainsFunc(all, func(words []string) bool { return words[at] != w })
		if holeForID(w) == hole && (varies || len(w) > len("v10")) {
			return "*"
		}
		return w
	})
}

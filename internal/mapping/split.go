package mapping

import (
	"slices"
	"strings"
)

// splitsMax limits the ways in which one key is tried.
const splitsMax = 256

// splitter finds the tuples that a template renders to one key. There is at most one, unless the template is adopted: in
// setting_{name}_{user}, the key setting_page_size_ann has the name page or the name page_size.
type splitter struct {
	mapping  *Mapping
	template *template
	key      string
	anyCase  bool // hexadecimal digits may have another case than the template gives them

	tuples [][]string // with the shortest texts first
	tries  int
}

// split returns the tuples of a key by one template. complete is false if there were too many ways to try them all.
func (m *Mapping) split(t *template, key string) (tuples [][]string, complete bool) {
	s := splitter{mapping: m, template: t, key: key}
	s.read()
	return s.tuples, s.tries < splitsMax
}

func (s *splitter) read() {
	if rest, fits := strings.CutPrefix(s.key, s.template.literals[0]); fits {
		s.readPart(0, rest, slices.Repeat([]string{NoValue}, len(s.mapping.keyColumns)))
	}
}

// rendersKey reports whether a tuple has the key.
func (s *splitter) rendersKey(tuple []string) bool {
	rendered := s.template.render(tuple)
	return rendered == s.key || (s.anyCase && strings.EqualFold(rendered, s.key))
}

// readPart tries each end of one part, and goes on with the next part. tuple has the earlier parts.
func (s *splitter) readPart(i int, rest string, tuple []string) {
	t := s.template
	if i == len(t.parts) {
		if rest == "" && s.mapping.CheckTuple(tuple) == nil && s.rendersKey(tuple) {
			s.tuples = append(s.tuples, slices.Clone(tuple))
		}
		return
	}

	literal := t.literals[i+1]
	for end := t.firstEnd(i, rest); end >= 0 && end <= len(rest) && s.tries < splitsMax; end = t.nextEnd(i, rest, end) {
		s.tries++
		part := rest[:end]
		if t.escaped(i) {
			part = unescape(part, literal)
		}
		part = t.spellings[i].read(part)
		if s.anyCase && s.mapping.isHex(t, i) {
			part = strings.ToLower(part)
		}

		if after, fits := strings.CutPrefix(rest[end:], literal); fits && part != NoValue {
			tuple[t.parts[i]] = part
			s.readPart(i+1, after, tuple)
		}
	}
}

// firstEnd returns the least length that a part can have at the beginning of rest. It may be out of range.
func (t *template) firstEnd(i int, rest string) int {
	form, literal := t.forms[i], t.literals[i+1]
	switch {
	case i+1 == len(t.forms):
		return len(rest) - len(literal)
	case form.clock:
		return form.width + strings.IndexByte(rest, ':')
	case form.width > 0:
		return form.width
	case form.numeric: // a leading minus sign never begins the literal
		return indexAfter(rest, literal, 0)
	}
	return strings.Index(rest, literal)
}

// nextEnd returns the next greater length of a part that may contain its separator, or -1.
func (t *template) nextEnd(i int, rest string, end int) int {
	if !t.adopted || !t.forms[i].text() || i+1 == len(t.forms) {
		return -1
	}
	return indexAfter(rest, t.literals[i+1], end)
}

// indexAfter returns the first place after a given one at which a text has a literal, or -1.
func indexAfter(text, literal string, place int) int {
	if place >= len(text) {
		return -1
	}
	at := strings.Index(text[place+1:], literal)
	if at < 0 {
		return -1
	}
	return place + 1 + at
}

// TuplesOf returns every tuple that any template with columns renders to a key. complete is false if there may be more.
func (m *Mapping) TuplesOf(key string) (tuples [][]string, complete bool) {
	for i := range m.templates {
		if len(m.templates[i].parts) == 0 {
			continue
		}
		some, complete := m.split(&m.templates[i], key)
		if !complete {
			return nil, false
		}
		tuples = append(tuples, some...)
	}
	return tuples, true
}

// FitsLoosely reports whether a key fits an adopted template only with an unusual text: one that contains the template's separator or
// a control character, or is very long. For example, user:ann:cart:7 fits user:{name}:{id} with the name ann:cart. It is also true
// for a key whose hexadecimal digits have another case than in the template.
func (m *Mapping) FitsLoosely(key string) bool {
	tuple, t := m.match(key)
	if t == nil || t.open {
		return m.matchesByHex(key) != nil
	}

	exact := *t
	exact.adopted = false
	hasControl := strings.ContainsFunc(key, func(r rune) bool { return r < ' ' })
	return hasControl || exact.refuses(tuple, m.guardPrefix) != ""
}

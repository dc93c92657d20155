package rediscache

import (
	"context"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// Search is one of the patterns that share a scan.
type Search struct {
	Pattern string                       // a star stands for any text, and a backslash makes the next byte plain
	Take    func(key string) (more bool) // gets each key that matches, until it returns false

	texts  []string // before, between and after the stars
	isOver bool
}

// RunSearches is [Scanner.Run] for many patterns at once. It returns when all searches are over, when it has seen the last key, or
// after about the given time. The Pattern of the scanner is not used.
//
// SCAN takes only one pattern. So the server gets one that matches at least the keys of all searches, and these are told apart here.
func (s *Scanner) RunSearches(ctx context.Context, searches []*Search, within time.Duration) error {
	end := time.Now().Add(within)
	if err := s.open(ctx); err != nil {
		return err
	}
	pace := s.sweep.pace()
	pace.mayGrow, pace.skims = true, true

	left := newSearchSet(searches)
	s.Pattern = left.pattern()

	return s.Run(ctx, func(batch Scanned) bool {
		for _, key := range batch.Keys {
			left.offer(key)
		}

		// A cursor is valid with any pattern, so the keys of a search that is over need not slow the others down.
		if slices.ContainsFunc(left.all, isOver) {
			left = newSearchSet(left.all)
			s.Pattern = left.pattern()
		}
		return len(left.all) > 0 && time.Now().Before(end)
	})
}

// Next examines the next keys for some searches, and returns them as a batch without its keys. Unlike [Scanner.RunSearches], it lets the
// caller change the searches after each batch.
func (s *Scanner) Next(ctx context.Context, searches []*Search) (next Scanned, err error) {
	if err := s.open(ctx); err != nil {
		return next, err
	}
	pace := s.sweep.pace()
	pace.mayGrow, pace.skims = true, len(searches) > 1

	all := newSearchSet(searches)
	s.Pattern = all.pattern()
	err = s.Run(ctx, func(batch Scanned) bool {
		for _, key := range batch.Keys {
			all.offer(key)
		}
		next = Scanned{Looked: batch.Looked, Cursor: batch.Cursor, Life: batch.Life}
		return false
	})
	return next, err
}

// textsOf splits a pattern at its stars.
func textsOf(pattern string) (texts []string) {
	var text []byte
	for i := 0; i < len(pattern); i++ {
		switch {
		case pattern[i] == '*':
			texts = append(texts, string(text))
			text = nil
		case pattern[i] == '\\' && i+1 < len(pattern):
			i++
			text = append(text, pattern[i])
		default:
			text = append(text, pattern[i])
		}
	}
	return append(texts, string(text))
}

func (s *Search) matches(key string) bool {
	last := len(s.texts) - 1
	rest, found := strings.CutPrefix(key, s.texts[0])
	if !found || last == 0 {
		return found && rest == ""
	}

	for _, text := range s.texts[1:last] {
		if _, rest, found = strings.Cut(rest, text); !found {
			return false
		}
	}
	return strings.HasSuffix(rest, s.texts[last])
}

func isOver(s *Search) bool { return s.isOver }

// searchSet has the searches that were not over when it was made.
type searchSet struct {
	all       []*Search
	headBytes int                  // that each of their patterns has before its first star
	byHead    map[string][]*Search // by these bytes
}

func newSearchSet(searches []*Search) searchSet {
	set := searchSet{all: slices.DeleteFunc(slices.Clone(searches), isOver), byHead: map[string][]*Search{}}
	for i, search := range set.all {
		if search.texts == nil {
			search.texts = textsOf(search.Pattern)
		}
		if i == 0 || len(search.texts[0]) < set.headBytes {
			set.headBytes = len(search.texts[0])
		}
	}

	for _, search := range set.all {
		head := search.texts[0][:set.headBytes]
		set.byHead[head] = append(set.byHead[head], search)
	}
	return set
}

func (s searchSet) offer(key string) {
	for _, search := range s.byHead[key[:min(len(key), s.headBytes)]] {
		if !search.isOver && search.matches(key) {
			search.isOver = !search.Take(key)
		}
	}
}

var plainInPattern = strings.NewReplacer(`*`, `\*`, `?`, `\?`, `[`, `\[`, `\`, `\\`)

// pattern returns one for SCAN. It has the bytes that the searches have at each place, as in [ou][rs][de][er][e:]* for order:* and user:*.
func (s searchSet) pattern() string {
	if len(s.all) == 1 {
		var texts []string
		for _, text := range s.all[0].texts {
			texts = append(texts, plainInPattern.Replace(text))
		}
		return strings.Join(texts, "*")
	}

	pattern := ""
	for place := range s.headBytes {
		var choices []byte
		for head := range s.byHead {
			choices = append(choices, head[place])
		}
		slices.Sort(choices)
		choices = slices.Compact(choices)

		switch {
		case slices.Max(choices) >= utf8.RuneSelf: // a proxy may not take a part of a character
			return pattern + "*"
		case len(choices) == 1:
			pattern += plainInPattern.Replace(string(choices))
		default:
			pattern += "[" + plainInClass.Replace(string(choices)) + "]"
		}
	}
	return pattern + "*"
}

var plainInClass = strings.NewReplacer(`]`, `\]`, `^`, `\^`, `-`, `\-`, `\`, `\\`)

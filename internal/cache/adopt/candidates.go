package adopt

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// This file reads what the fixed text of a form says: which tables it may be about, and whether it is a cache at all.

// tiersOf groups tables by how clearly a form names them. The best group comes first: the tables whose whole name it has, and
// among equal ones those of a database that it names, and then those of the source's own.
func tiersOf(tables []*table, form string) (tiers [][]*table) {
	const inOwnDatabase, inOtherDatabase, notNamed = 1, 2, 3
	words := wordsOf(form)
	named := namedInFull(tables, words)
	rest := slices.Clone(words)
	for _, at := range named {
		clear(rest[at.from:at.to])
	}

	byRank := map[int][]*table{}
	for _, t := range tables {
		rank := inOtherDatabase
		if _, namesDatabase := findName(rest, t.databaseSpellings); namesDatabase {
			rank = 0
		} else if t.database == "" {
			rank = inOwnDatabase
		}
		_, isNamed := named[t]
		if !isNamed && !slices.ContainsFunc(rest, t.isCalled) {
			rank += notNamed
		}
		byRank[rank] = append(byRank[rank], t)
	}

	for _, rank := range slices.Sorted(maps.Keys(byRank)) {
		tiers = append(tiers, byRank[rank])
	}
	return tiers
}

// namedInFull returns where some words have the names of tables. In userAuth, the table user_auth hides the table user.
func namedInFull(tables []*table, words []string) map[*table]span {
	named := map[*table]span{}
	for _, t := range tables {
		if at, found := findName(words, t.spellings); found {
			named[t] = at
		}
	}
	spans := slices.Collect(maps.Values(named))
	maps.DeleteFunc(named, func(_ *table, at span) bool {
		return slices.ContainsFunc(spans, func(other span) bool { return other != at && other.from <= at.from && at.to <= other.to })
	})
	return named
}

var (
	// notCache matches the words in keys that hold data of their own.
	notCache = regexp.MustCompile(`^(lock|redlock|mutex|sess|token|otp|draft|cart|reset|verif|throttle|rate|limit|queue|job|` +
		`count|stock|view|hit|pending|idempot|(claim|lease)$)`)

	// neverCache matches those of them that count even if a table has the same name.
	neverCache = regexp.MustCompile(`^(lock|mutex|sess|session|token|queue)s?$`)
)

// alarmingWord returns a word of a form that suggests data that exists only in Redis, or "". The names of the table and of the
// key's columns do not. That of the database, and a few other words, are harmless only in keys as go-zero writes them.
func (t *table) alarmingWord(form string, columns []string) string {
	words := wordsOf(form)
	unexplained := slices.Clone(words)
	names := [][]string{t.spellings}
	isRowCache := strings.HasPrefix(form, "cache:") && len(columns) > 0
	for _, column := range columns {
		names = append(names, spellingsOf(column))
		_, isNamed := findName(words, spellingsOf(column))
		isRowCache = isRowCache && isNamed
	}
	if isRowCache {
		names = slices.Insert(names, 0, t.databaseSpellings)
	}

	for _, spellings := range names {
		at, _ := findName(unexplained, spellings)
		for i := at.from; i < at.to; i++ {
			unexplained[i] = hole
		}
	}

	for i, w := range words {
		isExplained := unexplained[i] == hole || t.isCalled(w)
		isOfTable := t.isNamedBy(form) && strings.Contains(letters(t.name), w) // as oauth is of oauth2_client
		if signInKey.MatchString(w) && !isExplained && !isOfTable {
			return w
		}
		isSuspicious := notCache.MatchString(w) && !isExplained
		isForbidden := neverCache.MatchString(w) && !isRowCache
		if isSuspicious || isForbidden {
			return w
		}
	}
	return ""
}

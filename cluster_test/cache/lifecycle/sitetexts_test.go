package lifecycle

import "strings"

// typedColumn holds whatever a user types. Its collation tells all the odd texts apart, and ignores trailing spaces on each server.
var typedColumn = keyColumn{"VARCHAR(700) CHARACTER SET utf8mb4 COLLATE utf8mb4_bin", "title-%d", spellText}

// oddTexts returns what users type, with nil for NULL. Some of these texts can be a part of a key, and others cannot.
func oddTexts() []any {
	return []any{
		"Re: hello", ":", "50%3A off", "{id} and {{", "*?[a]\\", `"quoted", 'twice'`,
		"tab\t", "spaces  ", "", nil,
		"two\r\nlines", "nul\x00", "del\x7f", "\x1b[31mred",
		"🚲 bike", strings.Repeat("x", 256), strings.Repeat("🚲", 200), strings.Repeat("🚲", 700),
	}
}

// playOddTexts lets users type each odd text. No text may need a person, keep the barrier false, or stop the watermark.
func playOddTexts(s *site, cached siteKeys) {
	s.open(typedColumn, cached)
	if !cached.written { // a write-through cache would ask about them, and this story allows no question
		s.plantAmongRows()
	}
	sinceFirstText := s.stopwatch()

	texts := oddTexts()
	s.dice.Shuffle(len(texts), func(i, j int) { texts[i], texts[j] = texts[j], texts[i] })
	for i, text := range texts {
		s.typeText(text, siteRows+1+i)
		add(&randomTotal.OddTexts, 1)
	}

	// The table now has a row with each text, which spot checks and rechecks meet too.
	s.judgePastRecheck(sinceFirstText)
	s.awaitCurrent()
}

// typeText takes a text through each kind of change, and leaves it in a new row.
func (s *site) typeText(text any, newID int) {
	id := 1 + s.dice.IntN(siteRows)
	s.note("row %d, and then row %d, get the text %.20q", id, newID, text)

	change := func(statement string, arguments ...any) {
		s.read()
		s.write(statement, arguments...)
		s.awaitCurrent()
	}

	change("UPDATE @ SET k = ?, n = n + 1 WHERE id = ?", text, id) // the former key must go, even if the row has none now
	change("UPDATE @ SET n = n + 1")
	if s.dice.IntN(2) == 0 {
		change("UPDATE @ SET k = ?, n = n + 1 WHERE id = ?", s.column.value(id), id)
	} else {
		change("DELETE FROM @ WHERE id = ?", id)
		change("INSERT INTO @ (id, k, n) VALUES (?, ?, 0)", id, s.column.value(id))
	}
	change("INSERT INTO @ (id, k, n) VALUES (?, ?, 0)", newID, text)
	s.awaitWatermark()
}

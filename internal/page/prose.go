package page

import (
	"regexp"
	"slices"
	"strings"
)

// The cluster writes its sentences for a terminal, so nothing marks a command in them. A command begins with the name of a program or a
// keyword of SQL or Redis, and ends at a punctuation mark or a word that only prose has. A wrong guess changes only the font.

var (
	commandStart = regexp.MustCompile(`(?:^|[ (])(quiesce(?:-node)? [a-z-]|mysql -|(?:ACL SETUSER|ALTER USER|FLUSH PRIVILEGES|GRANT|SCRIPT KILL|SHOW PROCESSLIST)\b)`)
	commandWord  = regexp.MustCompile(`^ ?(?:'[^']*'|[^\s'])+`)

	proseWords = strings.Fields(`a again and as because before but cannot continues deletes does ends first for has if in instead is it keeps later
		lists names on once only or prints removes says shows so that the then to undoes when which while will with`)
)

// phrase is a part of a sentence.
type phrase struct {
	Text      string
	IsCommand bool
}

// phrases splits a sentence into its commands and the words around them.
func phrases(sentence string) (all []phrase) {
	for {
		at := commandStart.FindStringSubmatchIndex(sentence)
		if at == nil {
			return append(all, phrase{Text: sentence})
		}

		start := at[2]
		end := start + commandLength(sentence[start:])
		all = append(all, phrase{Text: sentence[:start]}, phrase{Text: sentence[start:end], IsCommand: true})
		sentence = sentence[end:]
	}
}

// commandLength takes a text that begins with a command.
func commandLength(text string) (length int) {
	isGrant := strings.HasPrefix(text, "GRANT ")
	for {
		word := commandWord.FindString(text[length:])
		bare := strings.TrimRight(word, ".,;:)`")
		switch {
		case word == "", slices.Contains(proseWords, strings.TrimSpace(bare)), strings.HasPrefix(word, " ("):
			return length
		case word == " ...", isGrant && word == strings.ToUpper(bare)+",": // a placeholder, or a list of privileges
		case bare != word:
			return length + len(bare)
		}
		length += len(word)
	}
}

package text

import (
	"regexp"
	"strings"
)

// Advice marks its commands, so that no reader has to guess where one ends. Within a sentence, a command of Quiesce stands between
// backticks. A text that only names the next step may instead end with its command, as in "To end it now: quiesce rollout cancel 7".

// Command returns a command as it stands within a sentence.
func Command(line string) string { return "`" + line + "`" }

// Inert returns the text of a user for a sentence with commands. It escapes backticks too, so that no part passes for a command.
func Inert(s string) string { return strings.ReplaceAll(Escape(s), "`", `\x60`) }

var (
	// An argument may have a backtick between single quotes.
	markedCommand = regexp.MustCompile("`(quiesce(?:-node)? (?:'[^']*'|\\\\'|[^`'])+)`")
	finalCommand  = regexp.MustCompile(`(?s)(?:^|: )((?:quiesce(?:-node)?|mysql|ACL|GRANT|KILL|SELECT|SHOW) .+)$`)
)

// Phrase is a part of a sentence.
type Phrase struct {
	Text      string
	IsCommand bool
}

// Phrases splits a sentence into its commands and the words around them.
func Phrases(sentence string) (all []Phrase) {
	end := 0
	for _, at := range markedCommand.FindAllStringSubmatchIndex(sentence, -1) {
		all = append(all, Phrase{Text: sentence[end:at[0]]}, Phrase{Text: sentence[at[2]:at[3]], IsCommand: true})
		end = at[1]
	}
	return append(all, Phrase{Text: sentence[end:]})
}

// FinalCommand splits the text of a next step into its words and the command at its end, which is empty if there is none.
func FinalCommand(next string) (words, command string) {
	at := finalCommand.FindStringSubmatchIndex(next)
	if at == nil {
		return next, ""
	}
	return next[:at[2]], next[at[2]:]
}

package setup

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/quiescehq/quiesce/internal/util/textfile"
)

// AddOutbox gives a source in a configuration file an outbox with the source's own account. The other lines stay as they are. It changes
// the file only if check accepts a copy of the result.
func AddOutbox(path, source string, check func(path string) error) error {
	content, err := textfile.Read(path, fileBytesMax)
	if err != nil {
		return err
	}

	text, found := withOutbox(string(content), source)
	if !found {
		return fmt.Errorf("%s is not changed, because its source %s has no dsn of its own; copy its dsn to sources.%[2]s.outbox.dsn yourself", path, source)
	}
	return replaceIfValid(path, text, check)
}

// withOutbox copies the source's dsn as it is written, so a reference to a password stays a reference.
func withOutbox(text, name string) (changed string, found bool) {
	var document yaml.Node
	if yaml.Unmarshal([]byte(text), &document) != nil || len(document.Content) == 0 {
		return "", false
	}
	source := valueOf(valueOf(document.Content[0], "sources"), name)
	dsn := valueOf(source, "dsn")
	if dsn == nil {
		return "", false
	}
	if dsn.Alias != nil {
		dsn = dsn.Alias
	}
	setting := "dsn: " + strconv.Quote(dsn.Value)

	// An outbox may be there already, without an account.
	switch outbox := valueOf(source, "outbox"); {
	case outbox != nil && len(outbox.Content) > 0:
		return withSetting(text, outbox, setting), true
	case outbox != nil && outbox.Kind == yaml.MappingNode: // {}
		return inserted(text, outbox, len("{"), setting), true
	case outbox != nil && outbox.Value == "": // the parser places an absent value right after the colon
		return inserted(text, outbox, 0, " {"+setting+"}"), true
	case outbox != nil && outbox.Tag == "!!null": // ~ or null
		return replaced(text, outbox, "{"+setting+"}"), true
	case source.Style == yaml.FlowStyle:
		return withSetting(text, source, "outbox: {"+setting+"}"), true
	}
	return withSetting(text, source, "outbox:\n  "+setting), true
}

// valueOf returns the value of a key in a mapping, or nil. The mapping may be nil.
func valueOf(mapping *yaml.Node, key string) *yaml.Node {
	if mapping == nil || mapping.Kind != yaml.MappingNode {
		return nil
	}
	for pair := range slices.Chunk(mapping.Content, 2) {
		if pair[0].Value == key {
			return pair[1]
		}
	}
	return nil
}

// withSetting inserts a setting before the last key of a mapping. The parser says where a key begins, but not where a value ends.
func withSetting(text string, mapping *yaml.Node, setting string) string {
	lastKey := mapping.Content[len(mapping.Content)-2]
	if mapping.Style == yaml.FlowStyle {
		return inserted(text, lastKey, 0, setting+", ")
	}
	newLine := lineBreak.FindString(text) + strings.Repeat(" ", lastKey.Column-1)
	return inserted(text, lastKey, 0, strings.ReplaceAll(setting+"\n", "\n", newLine))
}

// lineBreak matches what the parser counts as the end of a line.
var lineBreak = regexp.MustCompile(`\r\n|[\r\n\x{85}\x{2028}\x{2029}]`)

// inserted returns a text with an addition at some characters after the beginning of a node.
func inserted(text string, at *yaml.Node, after int, addition string) string {
	before, rest := cutAt(text, at, after)
	return before + addition + rest
}

// replaced returns a text with another value in place of an unquoted one.
func replaced(text string, value *yaml.Node, by string) string {
	before, rest := cutAt(text, value, 0)
	return before + by + strings.TrimPrefix(rest, value.Value)
}

// cutAt splits a text at some characters after the beginning of a node.
func cutAt(text string, at *yaml.Node, after int) (before, rest string) {
	lineStart := 0
	for _, found := range lineBreak.FindAllStringIndex(text, at.Line-1) {
		lineStart = found[1]
	}
	runes := []rune(text[lineStart:])
	column := min(at.Column-1+after, len(runes))
	return text[:lineStart] + string(runes[:column]), string(runes[column:])
}

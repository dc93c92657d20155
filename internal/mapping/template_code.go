package mapping

import (
	"regexp"
	"slices"
	"strings"
)

// People copy a template from their source code, as in user:${id} or user:%d. That is a valid template, but it describes other keys.

var (
	// signedColumn matches a column behind the sign of an interpolation in JavaScript, Kotlin or Ruby. In USER#{id}, the sign is a separator.
	signedColumn = regexp.MustCompile(`(?:\$|(^|[^\pL\d}])#)(\{[^{}]+\})`)

	// namedVariable matches $id, Python's %(id)s, and {{id}} or {{.ID}} of template engines. One of its groups is the name. It does not match
	// an inner class of Java, such as Shop$Users.
	namedVariable = regexp.MustCompile(`\$([a-z_]\w*)|%\((\w+)\)[sd]|\{\{ *\.?(\w+) *\}\}`)

	// formatVerb matches the usual verbs of printf, but not an escape such as %d0 or %3d.
	formatVerb = regexp.MustCompile(`%(0[1-9]\d?)?l{0,2}[dsv]\b`)
)

// MeantTemplate reports whether a template has the variables of a programming language, and returns it with columns in their place.
// A variable that names none of the columns becomes the primary key if it is the only one, and otherwise {COLUMN}.
func (s Spec) MeantTemplate(text string, columns []string) (meant string, isCode bool) {
	const unknown = "{COLUMN}"
	meant = signedColumn.ReplaceAllString(text, "$1$2")
	isConstant := len(TemplateColumns(meant, columns)) == 0

	meant = namedVariable.ReplaceAllStringFunc(meant, func(variable string) string {
		name := strings.Join(namedVariable.FindStringSubmatch(variable)[1:], "")
		at := slices.IndexFunc(columns, func(column string) bool { return strings.EqualFold(column, name) })
		isHashTag := variable[0] == '{'

		// Beside a column, doubled braces are a hash tag, and an unknown name is probably fixed text.
		switch {
		case isHashTag && !isConstant:
		case at >= 0:
			return "{" + columns[at] + "}"
		case isConstant && !isHashTag:
			return unknown
		}
		return variable
	})
	meant = formatVerb.ReplaceAllLiteralString(meant, unknown)

	if isConstant && strings.Count(meant, "{") == 1 && len(s.PrimaryKey) == 1 {
		meant = strings.Replace(meant, unknown, "{"+s.PrimaryKey[0]+"}", 1)
	}
	return meant, meant != text
}

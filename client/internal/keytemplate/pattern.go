package keytemplate

import (
	"regexp"
	"strings"
)

// Members returns the templates for which a mapping's template stands: a:{en|de} has a:en and a:de.
func Members(declared string) []string {
	if !strings.Contains(declared, "|") {
		return []string{declared}
	}
	members := []string{""}
	for _, token := range tokens.FindAllString(declared, -1) {
		choices := []string{token}
		if isColumn(token) && strings.Contains(token, "|") {
			choices = strings.Split(strings.Trim(token, "{}"), "|")
		}
		var longer []string
		for _, member := range members[:min(len(members), templatesMax)] {
			for _, choice := range choices {
				longer = append(longer, member+choice)
			}
		}
		members = longer
	}
	return members
}

// Pattern returns a regular expression for the keys of a template. It does not have the names of the columns, so user:{id} of one
// table and user:{user_id} of another table have the same pattern.
func Pattern(template string) string {
	return "(?s)^" + tokens.ReplaceAllStringFunc(template, func(token string) string {
		switch {
		case isColumn(token):
			return ".*"
		case token == "{{", token == "}}":
			return regexp.QuoteMeta(token[:1])
		}
		return regexp.QuoteMeta(token)
	}) + "$"
}

// WithColumnsNamed returns a template in which every column has the same name, and keeps its spelling.
func WithColumnsNamed(template, name string) string {
	return tokens.ReplaceAllStringFunc(template, func(token string) string {
		if !isColumn(token) {
			return token
		}
		if _, spelling, isSpelled := strings.CutLast(token, ":"); isSpelled {
			return "{" + name + ":" + spelling
		}
		return "{" + name + "}"
	})
}

func isColumn(token string) bool { return len(token) > 2 && token[0] == '{' }

// Check returns an error if a text is no template.
func Check(text string) error { return (&Template[any, any]{text: text}).parse() }

// Prefix returns the text with which all keys of a valid template begin.
func Prefix(text string) string {
	t := Template[any, any]{text: text}
	_ = t.parse() // the caller has checked it
	return t.prefix
}

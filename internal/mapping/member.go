package mapping

import (
	"slices"
	"strings"
)

// memberEscapes are the characters that information_schema writes after a backslash, with their meanings.
var memberEscapes = map[byte]byte{'0': 0, 'n': '\n', 'r': '\r', '\\': '\\'}

// Members returns the names of the members of an ENUM or SET, in their order.
func (c Column) Members() (members []string) {
	var name []byte
	quoted := false
	for i := 0; i < len(c.Type); i++ {
		b, next := c.Type[i], c.Type[min(i+1, len(c.Type)-1)]
		meaning, escapes := memberEscapes[next]
		switch {
		case !quoted:
			quoted = b == '\''
		case b == '\'' && next == '\'':
			name, i = append(name, b), i+1
		case b == '\'':
			members, name, quoted = append(members, string(name)), name[:0], false
		case b == '\\' && escapes:
			name, i = append(name, meaning), i+1
		default:
			name = append(name, b)
		}
	}
	return members
}

// MembersUncertain reports whether [Column.Members] may be wrong. information_schema has a question mark in place of each
// character of four bytes, such as an emoji.
func (c Column) MembersUncertain() bool {
	charset, _, _ := strings.Cut(c.Collation, "_")
	return strings.Contains(c.Type, "?") && slices.Contains([]string{"utf8mb4", "utf16", "utf16le", "utf32", "gb18030"}, charset)
}

// canonicalMembers returns the value of an ENUM or SET in the spelling and order of the column's definition. Unknown names
// stay as they are, because the column may have got more members since the mapping was compiled.
func (c Column) canonicalMembers(s string) (text, reason string) {
	if s, reason = c.canonicalText(false, s, keyTextRunesMax); reason != "" {
		return "", reason
	}
	if !strings.ContainsAny(s, `,'\`) && strings.Contains(c.Type, "'"+s+"'") {
		return s, ""
	}

	members, names := c.Members(), []string{s}
	if c.Base() == "set" {
		names = strings.Split(s, ",")
	}

	var places []int
	for _, name := range names {
		at := slices.Index(members, name)
		if at < 0 && strings.HasSuffix(c.Collation, "_ci") {
			at = slices.IndexFunc(members, func(member string) bool { return strings.EqualFold(member, name) })
		}
		if at < 0 {
			return s, ""
		}
		places = append(places, at)
	}

	slices.Sort(places)
	names = names[:0]
	for _, at := range slices.Compact(places) {
		names = append(names, members[at])
	}
	return strings.Join(names, ","), ""
}

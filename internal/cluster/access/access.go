package access

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Level is what a token may do with a name.
type Level uint8

const (
	None    Level = iota // an operation that needs no token
	Read                 // see, except for rows, statements and differences
	Use                  // what an application does: sessions, locks, elections, its own instances, events
	Operate              // change what others do
	Admin                // the cluster itself: tokens, nodes, backups
)

var levels = []string{"none", "read", "use", "operate", "admin"}

func (l Level) String() string { return levels[l] }

// All is a name that covers all others.
const All = "*"

const nameBytesMax = 256

// Right is one right of a token.
type Right struct {
	Level Level
	Name  string
}

func (r Right) String() string { return r.Level.String() + ":" + r.Name }

// Parse parses a right. Its errors describe the format.
func Parse(text string) (Right, error) {
	level, name, ok := strings.Cut(text, ":")
	at := slices.Index(levels, level)
	switch {
	case !ok || at < int(Read):
		return Right{}, fmt.Errorf("right %q: write LEVEL:NAME, such as use:shop, with a level of %s", text, strings.Join(levels[Read:], ", "))
	case name == "" || len(name) > nameBytesMax:
		return Right{}, fmt.Errorf("right %q: the name has between 1 and %d bytes; * is everything", text, nameBytesMax)
	case strings.Contains(strings.TrimSuffix(name, All), All):
		return Right{}, fmt.Errorf("right %q: * can only be the last character of a name", text)
	case Level(at) == Admin && name != All:
		return Right{}, errors.New("right " + text + ": an administrator has the whole cluster: write admin:*")
	}
	return Right{Level(at), name}, nil
}

// Covers reports whether the right covers a name at a level. See the package documentation.
func (r Right) Covers(l Level, name string) bool {
	if r.Level < l {
		return false
	}
	if prefix, open := strings.CutSuffix(r.Name, All); open {
		return strings.HasPrefix(name, prefix)
	}
	rest, begins := strings.CutPrefix(name, r.Name)
	return begins && (rest == "" || rest[0] == '/')
}

// Rights are the rights of a token.
type Rights []Right

// Everything has the rights of an administrator.
var Everything = Rights{{Admin, All}}

// ParseAll parses rights.
func ParseAll(texts []string) (Rights, error) {
	out := make(Rights, len(texts))
	for i, text := range texts {
		var err error
		if out[i], err = Parse(text); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// Cover reports whether one of the rights covers a name at a level.
func (r Rights) Cover(l Level, name string) bool {
	return slices.ContainsFunc(r, func(right Right) bool { return right.Covers(l, name) })
}

// Next returns the least name from the given one on that the rights cover at a level, so that a list can skip the others.
func (r Rights) Next(l Level, from string) (next string, found bool) {
	if r.Cover(l, from) {
		return from, true
	}
	for _, right := range r {
		first, open := strings.CutSuffix(right.Name, All)
		if first < from && !open {
			first += "/"
		}
		if right.Level >= l && first > from && (!found || first < next) {
			next, found = first, true
		}
	}
	return next, found
}

// Any reports whether the rights cover any name at a level.
func (r Rights) Any(l Level) bool {
	return slices.ContainsFunc(r, func(right Right) bool { return right.Level >= l })
}

func (r Rights) String() string {
	texts := make([]string, len(r))
	for i, right := range r {
		texts[i] = right.String()
	}
	return strings.Join(texts, ", ")
}

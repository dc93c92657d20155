package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

// ErrNoDatabase means that the server has no database with a name.
var ErrNoDatabase = errors.New("no database of the server matches")

// Coverage says which databases the node may read for one name or pattern.
type Coverage struct {
	Name    string
	Present []string // the databases that it matches now, except the server's own

	Future    bool   // the grant also covers databases that are created later
	WhyNotAll string // why that of a pattern does not
}

// AddDatabases makes [Servers.Statements] grant further databases. A star in a name stands for any text. Such a pattern is granted as
// it is where that is possible, and otherwise each database that it matches now. It need not match any.
//
// The server does not combine the grants that match one database, but uses the most specific one. That takes no right from the
// source's own database, because it always has a grant of its own.
func (s *Servers) AddDatabases(ctx context.Context, names []string) (all []Coverage, err error) {
	var present []string
	err = s.account.Each(ctx, "SELECT SCHEMA_NAME AS name FROM information_schema.SCHEMATA ORDER BY 1", nil,
		func(cell map[string]string) { present = append(present, cell["name"]) })
	if err != nil {
		return nil, err
	}

	for _, name := range names {
		covered := Coverage{Name: strings.TrimSpace(name)}
		covered.Present = s.matching(present, covered.Name)
		if strings.Contains(name, "*") {
			covered.WhyNotAll = mysql.WhyNoPatternGrant(covered.Name, s.partialRevokes)
			covered.Future = covered.WhyNotAll == ""
		} else if len(covered.Present) == 0 {
			return nil, fmt.Errorf("%w %q, or %s may not see it", ErrNoDatabase, name, s.User)
		}

		s.noteScopes(covered)
		all = append(all, covered)
	}
	return all, nil
}

// GrantsMore reports whether [Servers.Statements] grants databases besides the source's own.
func (s *Servers) GrantsMore() bool { return len(s.furtherScopes) > 0 }

func (s *Servers) matching(present []string, pattern string) []string {
	spelled := func(name string) string {
		if s.ignoresCase {
			return strings.ToLower(name)
		}
		return name
	}

	return slices.DeleteFunc(slices.Clone(present), func(database string) bool {
		return mysql.IsServersOwn(database) || !mysql.MatchesPattern(spelled(pattern), spelled(database))
	})
}

func (s *Servers) noteScopes(covered Coverage) {
	if covered.Future {
		s.furtherScopes = append(s.furtherScopes, mysql.Scope{Database: covered.Name, IsPattern: true})
	}
	for _, database := range covered.Present {
		if !covered.Future && database != s.MySQL.Database {
			s.furtherScopes = append(s.furtherScopes, mysql.Scope{Database: database})
		}
	}

	slices.SortFunc(s.furtherScopes, func(a, b mysql.Scope) int { return strings.Compare(a.Database, b.Database) })
	s.furtherScopes = slices.Compact(s.furtherScopes)
}

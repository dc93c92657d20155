package setup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ErrNoDatabase means that a name or a pattern matches no database.
var ErrNoDatabase = errors.New("no database of the server matches")

// AddDatabases makes [Servers.Statements] grant further databases. A name that ends in a star stands for all present databases
// that begin with the rest of it, except the server's own.
func (s *Servers) AddDatabases(ctx context.Context, names []string) error {
	var present []string
	err := s.account.Each(ctx, `SELECT SCHEMA_NAME AS name FROM information_schema.SCHEMATA
		WHERE SCHEMA_NAME NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') ORDER BY 1`, nil,
		func(cell map[string]string) { present = append(present, cell["name"]) })
	if err != nil {
		return err
	}
	for _, name := range names {
		matching := matchingDatabases(present, strings.TrimSpace(name))
		if len(matching) == 0 {
			return fmt.Errorf("%w %q, or %s may not see it", ErrNoDatabase, name, s.User)
		}
		s.Databases = append(s.Databases, matching...)
	}
	s.Databases = slices.DeleteFunc(s.Databases, func(name string) bool { return name == s.MySQL.Database })
	slices.Sort(s.Databases)
	s.Databases = slices.Compact(s.Databases)
	return nil
}

func matchingDatabases(present []string, name string) (matching []string) {
	prefix, isPattern := strings.CutSuffix(name, "*")
	for _, database := range present {
		begins := isPattern && strings.HasPrefix(database, prefix)
		if begins || database == name {
			matching = append(matching, database)
		}
	}
	return matching
}

package mysql

import (
	"context"
	"errors"
	"net"
	"regexp"
	"slices"
	"strings"
)

// A server does not add up the grants that match a database. It uses the one that fits best, so a new grant can hide an older one, and
// take its privileges away. The hidden grant can be one with a wildcard, one for another host of the same user, or on MySQL that of a
// role. Grants on a table hide each other only across hosts.
//
// So privileges are added to an account's existing grant on the same database or table. If it has none, the new grant repeats the
// privileges of those that it hides.

const allPrivileges = "ALL PRIVILEGES"

// Scope is what a GRANT applies to: one table, or without a Table all tables of a database.
type Scope struct {
	Database, Table string
	IsPattern       bool // a star in Database stands for any text; see [WhyNoPatternGrant]
}

// heldGrant is a grant on a database or a table, as SHOW GRANTS prints it.
type heldGrant struct {
	host            string
	database, table string   // without a table, the database is a pattern
	privileges      []string // some may have a list of columns
	hasGrantOption  bool
}

func (g heldGrant) includes(privileges []string) bool {
	lacks := func(name string) bool { return !slices.Contains(g.privileges, name) }
	return !lacks(allPrivileges) || !slices.ContainsFunc(privileges, lacks)
}

// Grantee is an account with the grants that a new one could hide.
type Grantee struct {
	name string // as GRANT wants it
	grantSettings

	own     []heldGrant
	lent    []heldGrant // of the same user for other hosts, which apply where the account has none of its own
	byRoles []heldGrant // only on MySQL, because MariaDB adds the privileges of a role to those of the account

	// usesUnseenGrant means that the account can use its database, although none of its grants says so.
	usesUnseenGrant bool
	// isUnread means that its grants are unknown. It gets none on a whole database then.
	isUnread bool
}

// grantSettings has the settings of a server that decide which databases a grant matches.
type grantSettings struct{ partialRevokes, ignoresCase, resolvesNames bool }

func (s *Source) grantSettings(ctx context.Context) (settings grantSettings, err error) {
	values := map[string]string{}
	err = s.each(ctx, "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('partial_revokes', 'lower_case_table_names', 'skip_name_resolve')", nil,
		func(cell map[string]string) { values[cell["variable_name"]] = cell["value"] })
	return grantSettings{partialRevokes: values["partial_revokes"] == "ON", ignoresCase: values["lower_case_table_names"] != "0",
		resolvesNames: values["skip_name_resolve"] == "OFF"}, err
}

func (s grantSettings) isSameName(a, b string) bool { return s.spelled(a) == s.spelled(b) }

// matches reports whether a grant on all tables of the databases with a pattern applies to a database.
func (s grantSettings) matches(pattern, database string) bool {
	if s.partialRevokes {
		return s.isSameName(pattern, database)
	}
	return like(s.spelled(pattern), s.spelled(database))
}

func (s grantSettings) spelled(name string) string {
	if s.ignoresCase {
		return strings.ToLower(name)
	}
	return name
}

// NewGrantee returns an account that has no grant yet.
func NewGrantee(user, host string, partialRevokes bool) Grantee {
	return Grantee{name: quotedText(user) + "@" + quotedText(host), grantSettings: grantSettings{partialRevokes: partialRevokes}}
}

// Name returns the account as GRANT names it.
func (g Grantee) Name() string { return g.name }

// UsesUnseenGrant reports whether the account relies on a grant for another host, which only an administrator can read.
func (g Grantee) UsesUnseenGrant() bool { return g.usesUnseenGrant }

// IsUnread reports whether the session could not read the account's grants.
func (g Grantee) IsUnread() bool { return g.isUnread }

// Self returns the account of the session, as far as it can see its own grants.
func (a *Account) Self(ctx context.Context) (Grantee, error) {
	self, err := a.account(ctx, "", false)
	return self.Grantee, err
}

// Grantees returns all accounts of a user by their hosts. The session must be allowed to read mysql.user, and should be allowed
// to read that whole database.
func (a *Account) Grantees(ctx context.Context, user string) (map[string]Grantee, error) {
	var hosts []string
	err := a.each(ctx, "SELECT Host AS host FROM mysql.user WHERE User = ?", []any{user},
		func(cell map[string]string) { hosts = append(hosts, cell["host"]) })
	if err != nil {
		return nil, err
	}

	all := map[string]Grantee{}
	for _, host := range hosts {
		found, err := a.account(ctx, user+"@"+host, false)
		if errors.Is(err, ErrDenied) {
			all[host] = Grantee{name: NewGrantee(user, host, false).name, isUnread: true}
			continue
		}
		if err != nil {
			return nil, err
		}

		// MySQL lists the privileges of roles only on request.
		found.byRoles = nil
		if found.roles != "" {
			withRoles, err := a.readGrants(ctx, "SHOW GRANTS FOR "+found.name+" USING "+found.roles, account{}, false)
			if err != nil {
				return nil, err
			}
			found.byRoles = withRoles.own
		}

		found.name = NewGrantee(user, host, false).name
		all[host] = found.Grantee
	}

	for host, borrower := range all {
		for _, other := range hosts {
			if other != host && borrower.coversHost(other, host) {
				borrower.lent = append(borrower.lent, all[other].own...)
			}
		}
		all[host] = borrower
	}
	return all, nil
}

// coversHost reports whether the clients of an account's host also match another host. It resolves no name but localhost.
func (s grantSettings) coversHost(other, host string) bool {
	if s.resolvesNames {
		loopback := strings.NewReplacer("localhost", "127.0.0.1")
		other, host = loopback.Replace(other), loopback.Replace(host)
	}

	address, mask, _ := strings.Cut(other, "/")
	if dotted := net.ParseIP(mask).To4(); dotted != nil {
		return (&net.IPNet{IP: net.ParseIP(address), Mask: net.IPMask(dotted)}).Contains(net.ParseIP(host))
	}
	if _, network, err := net.ParseCIDR(other); err == nil {
		return network.Contains(net.ParseIP(host))
	}
	return like(other, host)
}

// Grant returns the statements that give some accounts privileges, and take none away. Accounts that need the same share a statement.
func Grant(accounts []Grantee, scope Scope, privileges ...string) (statements []string) {
	var order []grantClauses
	names := map[grantClauses][]string{}
	for _, account := range accounts {
		for _, clauses := range account.clausesFor(scope, privileges) {
			if names[clauses] == nil {
				order = append(order, clauses)
			}
			names[clauses] = append(names[clauses], account.name)
		}
	}

	for _, c := range order {
		statements = append(statements, "GRANT "+c.privileges+" ON "+c.on+" TO "+strings.Join(names[c], ", ")+c.with)
	}
	return statements
}

// grantClauses is a GRANT statement without its accounts.
type grantClauses struct{ privileges, on, with string }

func (g Grantee) clausesFor(scope Scope, privileges []string) (all []grantClauses) {
	if g.isUnread && scope.Table == "" {
		return nil
	}

	own := bestOf(g.matching(g.own, scope))
	on := g.spelling(scope)

	// The database may be spelled with or without escapes, and another spelling would be a new grant.
	for _, held := range own {
		switch {
		case held.table != "":
			return []grantClauses{{privileges: strings.Join(privileges, ", "), on: on}}
		case g.isSameName(quote(held.database)+".*", on), g.isSameName(held.database, scope.Database):
			all = append(all, grantClauses{privileges: strings.Join(privileges, ", "), on: quote(held.database) + ".*"})
		}
	}

	lacksAny := func(held heldGrant) bool { return !held.includes(privileges) }
	hasAllByWildcard := len(own) > 0 && !slices.ContainsFunc(own, lacksAny)
	if len(all) > 0 || hasAllByWildcard {
		return all
	}

	hidden := own
	if len(own) == 0 {
		hidden = bestOf(g.matching(g.lent, scope))
	}
	// MySQL adds a role's grant to the account's only if both spell the database alike. Otherwise one of them can hide the other.
	if scope.Table == "" {
		byWildcard := slices.DeleteFunc(g.matching(g.byRoles, scope), func(held heldGrant) bool { return g.isSameName(quote(held.database)+".*", on) })
		hidden = slices.Concat(hidden, byWildcard)
	}
	return []grantClauses{repeating(hidden, privileges, on)}
}

func repeating(hidden []heldGrant, privileges []string, on string) grantClauses {
	clauses := grantClauses{on: on}
	for _, held := range hidden {
		privileges = slices.Concat(privileges, held.privileges)
		if held.hasGrantOption {
			clauses.with = " WITH GRANT OPTION"
		}
	}

	clauses.privileges = strings.Join(distinct(privileges), ", ")
	if slices.Contains(privileges, allPrivileges) { // it cannot stand in a list
		clauses.privileges = allPrivileges
	}
	return clauses
}

// spelling returns how a new grant names a scope.
func (g Grantee) spelling(scope Scope) string {
	switch {
	case scope.Table != "":
		return quote(scope.Database) + "." + quote(scope.Table)
	case scope.IsPattern:
		return PatternScope(scope.Database)
	}
	return DatabaseScope(scope.Database, g.partialRevokes)
}

// matching returns the grants that apply to all of a scope, and that compete with a new grant on it.
func (g Grantee) matching(grants []heldGrant, scope Scope) []heldGrant {
	database := scope.Database
	if scope.IsPattern { // only a % matches this text
		database = strings.ReplaceAll(database, "*", strings.Repeat("\x00", patternCharactersMax))
	}

	return slices.DeleteFunc(slices.Clone(grants), func(held heldGrant) bool {
		if scope.Table == "" {
			return held.table != "" || !g.matches(held.database, database)
		}
		return !g.isSameName(held.table, scope.Table) || !g.isSameName(held.database, database)
	})
}

// bestOf leaves out the grants that are already hidden, so that repeating the others gives an account nothing new. Where the servers
// differ in which grant they prefer, it keeps both.
func bestOf(grants []heldGrant) []heldGrant {
	return slices.DeleteFunc(slices.Clone(grants), func(held heldGrant) bool {
		return slices.ContainsFunc(grants, func(other heldGrant) bool {
			if other.host != held.host {
				return isNarrower(other.host, held.host)
			}
			return isNarrower(other.database, held.database)
		})
	})
}

var (
	beforeWildcard = regexp.MustCompile(`^(?:\\.|[^\\_%])*`)
	escaped        = regexp.MustCompile(`\\(.)`)
)

// isNarrower reports whether every server prefers a pattern to another one: its first wildcard comes later, and the other covers it.
func isNarrower(pattern, other string) bool {
	plain := func(text string) string { return escaped.ReplaceAllString(text, "$1") }
	fixed := func(text string) int { return len(plain(beforeWildcard.FindString(text))) }
	hasWildcard := func(text string) bool { return beforeWildcard.FindString(text) != text }

	beginsLater := fixed(pattern) > fixed(other) || (!hasWildcard(pattern) && hasWildcard(other))
	return beginsLater && like(other, plain(pattern))
}

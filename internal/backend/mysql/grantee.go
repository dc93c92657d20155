package mysql

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
)

// A GRANT on a database or a table can do more than it says, in two ways.
//
// A server does not add up the grants that match a database, but uses the one that fits best. So a new grant can hide an older one and
// take its privileges away. The hidden grant can have a wildcard, belong to the same user at another host, or on MySQL belong to a role.
// The servers differ in which grant they prefer.
//
// A server also chooses a grant by the client's host, and not by its account. So a grant to 'app'@'%' applies to 'app'@'10.%' too,
// unless that account has a grant of its own there.
//
// [Script.Grant] refuses a statement that could do either.

const allPrivileges = "ALL PRIVILEGES"

// Scope is what a GRANT applies to: one table, or without a Table all tables of a database.
type Scope struct {
	Database, Table string
	IsPattern       bool // a star in Database stands for any text; see [WhyNoPatternGrant]
}

// heldGrant is a grant as SHOW GRANTS prints it.
type heldGrant struct {
	database, table string   // without a table, the database is a pattern
	privileges      []string // some may have a list of columns
}

// includes reports whether some privileges contain all that are wanted.
func includes(privileges, wanted []string) bool {
	lacks := func(name string) bool { return !slices.Contains(privileges, name) }
	return !lacks(allPrivileges) || !slices.ContainsFunc(wanted, lacks)
}

// Grantee is an account with its grants.
type Grantee struct {
	Host string
	name string // as GRANT wants it
	grantSettings

	global  []string // its privileges on all databases
	own     []heldGrant
	byRoles []heldGrant // only on MySQL, because MariaDB adds the privileges of a role to those of the account

	// unambiguous is a database such as shop_prod, if the account's grant on it has no escapes and matches no other database.
	unambiguous string
	// usesUnseenGrant means that the account can use its database, although none of its grants says so.
	usesUnseenGrant bool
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
	return Grantee{Host: host, name: quotedText(user) + "@" + quotedText(host), partialRevokes: partialRevokes}
}

// Names returns some accounts as a GRANT lists them.
func Names(accounts ...Grantee) string {
	var names []string
	for _, account := range accounts {
		names = append(names, account.name)
	}
	return strings.Join(names, ", ")
}

// Self returns the account of the session.
func (a *Account) Self(ctx context.Context) (Grantee, error) {
	self, err := a.account(ctx, "", false)
	return self.Grantee, err
}

// Grantees returns all accounts of a user. The session must be allowed to read the database mysql.
func (a *Account) Grantees(ctx context.Context, user string) (all []Grantee, err error) {
	var hosts []string
	err = a.each(ctx, "SELECT Host AS host FROM mysql.user WHERE User = ? ORDER BY 1", []any{user},
		func(cell map[string]string) { hosts = append(hosts, cell["host"]) })
	if err != nil {
		return nil, err
	}

	for _, host := range hosts {
		found, err := a.account(ctx, user+"@"+host, false)
		if err != nil {
			return nil, err
		}
		found.name = NewGrantee(user, host, false).name
		all = append(all, found.Grantee)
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

// Script collects statements for some accounts of a user.
type Script struct {
	Accounts []Grantee
	Others   []Grantee // the remaining accounts of that user, which must not change

	Statements  []string
	HasRefusals bool // a comment with the reason stands for a grant whose effect is uncertain
}

// Add appends statements.
func (s *Script) Add(statements ...string) { s.Statements = append(s.Statements, statements...) }

// Grant adds a statement for each account that lacks some privileges, if that changes nothing else.
func (s *Script) Grant(scope Scope, privileges ...string) {
	user := slices.Concat(s.Accounts, s.Others)
	for _, g := range s.Accounts {
		if g.holds(user, scope, privileges) {
			continue
		}

		statement := "GRANT " + strings.Join(privileges, ", ") + " ON " + g.spelling(scope) + " TO " + g.name
		if why := cmp.Or(g.whyItMayTake(user, scope, privileges), g.whyItMayLend(user, s.Others, scope, privileges)); why != "" {
			statement = "/* " + strings.ReplaceAll(statement+" is refused, because "+why, "*/", "* /") + " */"
			s.HasRefusals = true
		}
		s.Add(statement)
	}
}

// holds reports whether the account has some privileges, whichever grant the server prefers.
func (g Grantee) holds(user []Grantee, scope Scope, privileges []string) bool {
	if includes(g.global, privileges) || (scope.Table != "" && g.holds(user, Scope{Database: scope.Database}, privileges)) {
		return true
	}

	grants := g.inUse(user, scope)
	mayLack := func(held heldGrant) bool {
		mayCoverOnlyPart := scope.IsPattern && !g.isSpelledAs(held, scope)
		return mayCoverOnlyPart || !includes(held.privileges, privileges)
	}
	return len(grants) > 0 && !slices.ContainsFunc(grants, mayLack)
}

// whyItMayTake returns how a grant could take privileges from the account, or "".
func (g Grantee) whyItMayTake(user []Grantee, scope Scope, privileges []string) string {
	if g.usesUnseenGrant && len(g.lenders(user)) == 0 {
		return "the account relies on a grant to an anonymous account or to its user at another host, which the new one could hide; " +
			"repeat that grant for this account first"
	}

	// A statement with the spelling of an existing grant extends it, and so hides nothing new. MySQL also adds a role's grant of that spelling.
	isExtended := func(held heldGrant) bool { return g.isSpelledAs(held, scope) }
	rivals := slices.DeleteFunc(g.matching(g.byRoles, scope), isExtended)
	if !slices.ContainsFunc(g.own, isExtended) {
		rivals = append(rivals, g.inUse(user, scope)...)
	}

	for _, held := range rivals {
		if !includes(privileges, held.privileges) {
			return fmt.Sprintf("it could hide the grant of %s on %s, which the account has by itself, by a role or by another host of its user; "+
				"add the privileges to that grant, or grant them together with all that the account must keep", strings.Join(held.privileges, ", "), held.scope())
		}
	}
	return ""
}

// whyItMayLend returns how a grant could give privileges to one of the other accounts, or "".
func (g Grantee) whyItMayLend(user, others []Grantee, scope Scope, privileges []string) string {
	for _, other := range others {
		borrows := g.coversHost(g.Host, other.Host) && len(other.matching(other.own, scope)) == 0
		if borrows && !other.holds(user, scope, privileges) {
			return "the server would also apply it to " + other.name + ", which has no grant of its own there; " +
				"run it yourself if that account may have the privileges, or give the nodes a user of their own"
		}
	}
	return ""
}

// lenders returns the accounts of the user whose grants apply where the account has none.
func (g Grantee) lenders(user []Grantee) []Grantee {
	return slices.DeleteFunc(slices.Clone(user), func(other Grantee) bool { return other.Host == g.Host || !g.coversHost(other.Host, g.Host) })
}

// inUse returns the grants among which the server chooses for the account.
func (g Grantee) inUse(user []Grantee, scope Scope) []heldGrant {
	grants := g.matching(g.own, scope)
	if at := slices.IndexFunc(grants, func(held heldGrant) bool { return g.isSpelledAs(held, scope) }); at >= 0 {
		return grants[at : at+1]
	}

	if len(grants) == 0 {
		for _, lender := range g.lenders(user) {
			grants = append(grants, g.matching(lender.own, scope)...)
		}
	}
	return grants
}

// matching returns the grants that compete with one on a scope. For a pattern, those are all grants with a wildcard.
func (g Grantee) matching(grants []heldGrant, scope Scope) []heldGrant {
	return slices.DeleteFunc(slices.Clone(grants), func(held heldGrant) bool {
		switch {
		case !g.isSameName(held.table, scope.Table):
			return true
		case scope.Table != "":
			return !g.isSameName(held.database, scope.Database)
		case scope.IsPattern:
			return !hasWildcard(held.database)
		}
		return !g.matches(held.database, scope.Database)
	})
}

// spelling returns how a statement names a scope. It follows an existing grant that has no escapes, because another spelling would
// be a new grant.
func (g Grantee) spelling(scope Scope) string {
	switch {
	case scope.Table != "":
		return quote(scope.Database) + "." + quote(scope.Table)
	case scope.IsPattern:
		return PatternScope(scope.Database)
	}

	escaped := DatabaseScope(scope.Database, g.partialRevokes)
	hasEscaped := slices.ContainsFunc(g.own, func(held heldGrant) bool { return g.isSameName(held.scope(), escaped) })
	if scope.Database == g.unambiguous && !hasEscaped {
		return quote(scope.Database) + ".*"
	}
	return escaped
}

func (g Grantee) isSpelledAs(held heldGrant, scope Scope) bool {
	return g.isSameName(held.scope(), g.spelling(scope))
}

// scope returns what the grant applies to, as a statement names it.
func (g heldGrant) scope() string {
	if g.table == "" {
		return quote(g.database) + ".*"
	}
	return quote(g.database) + "." + quote(g.table)
}

func hasWildcard(pattern string) bool {
	return strings.ContainsAny(strings.NewReplacer(`\\`, "", `\_`, "", `\%`, "").Replace(pattern), "_%")
}

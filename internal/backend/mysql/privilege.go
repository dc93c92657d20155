package mysql

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// privilege is a privilege on a table, or for "" on the whole database, or for everywhere on all of the server.
type privilege struct{ name, table string }

const everywhere = "*.*"

// patternCharactersMax is the longest name of a database that a grant can have.
const patternCharactersMax = 64

// DatabaseScope returns how a GRANT names all tables of one database. There, unlike in a grant on a table, _ and % are
// wildcards unless the server has partial_revokes. So they are escaped, as far as the name has room for that.
func DatabaseScope(database string, partialRevokes bool) string {
	if partialRevokes {
		return quote(database) + ".*"
	}
	charactersLeft := patternCharactersMax - utf8.RuneCountInString(database)
	var pattern strings.Builder
	for _, r := range database {
		if charactersLeft > 0 && strings.ContainsRune(`_%\`, r) {
			pattern.WriteByte('\\')
			charactersLeft--
		}
		pattern.WriteRune(r)
	}
	return quote(pattern.String()) + ".*"
}

// PartialRevokes reports whether the server has partial_revokes, with which grants have neither wildcards nor escapes.
func (s *Source) PartialRevokes(ctx context.Context) (on bool, err error) {
	settings, err := s.grantSettings(ctx)
	return settings.partialRevokes, err
}

// account has what an account may do in a source's database.
type account struct {
	Grantee
	database string
	has      map[privilege]bool
	roles    string // on MySQL, as SHOW GRANTS lists them
}

func (a account) may(p privilege) bool {
	return slices.ContainsFunc([]string{p.name, allPrivileges}, func(name string) bool {
		return a.has[privilege{name, p.table}] || (p.table != everywhere && a.has[privilege{name, ""}])
	})
}

// lacks returns a GRANT statement for each table on which one of the privileges is missing.
func (a account) lacks(wanted ...privilege) (grants []string) {
	var tables []string
	missing := map[string][]string{}
	for _, p := range wanted {
		if !a.may(p) {
			tables, missing[p.table] = append(tables, p.table), append(missing[p.table], p.name)
		}
	}

	for _, table := range distinct(tables) {
		grants = append(grants, a.grant(table, distinct(missing[table]))...)
	}
	return distinct(grants)
}

// grant returns the statements that add privileges on a table, for "" on the database, or everywhere.
func (a account) grant(table string, privileges []string) []string {
	if table == everywhere {
		return []string{"GRANT " + strings.Join(privileges, ", ") + " ON " + everywhere + " TO " + a.name}
	}
	sql := Script{Accounts: []Grantee{a.Grantee}}
	sql.Grant(Scope{Database: a.database, Table: table}, privileges...)
	return sql.Statements
}

// MissingSelect returns the GRANT for an account that sees tables of the application, and may read none of them. Otherwise, and if the
// server does not tell, it returns "".
func (s *Source) MissingSelect(ctx context.Context) string {
	const statement = "SELECT MAX(PRIVILEGES LIKE '%select%') AS readable FROM information_schema.COLUMNS " +
		"WHERE TABLE_SCHEMA = ? AND LEFT(TABLE_NAME, 8) <> 'quiesce_'"
	var readable string // empty without any table
	err := s.each(ctx, statement, []any{s.database}, func(cell map[string]string) { readable = cell["readable"] })
	if err != nil || readable != "0" {
		return ""
	}

	has, err := s.account(ctx, "", false)
	if err != nil {
		return ""
	}
	return strings.Join(has.lacks(privilege{name: "SELECT"}), "; ")
}

const quoted = "(?:`(?:[^`]|``)*`|'(?:[^']|'')*')"

var (
	grantLine = regexp.MustCompile(`^(GRANT|REVOKE) (.+) ON (\*|` + quoted + `)\.(\*|` + quoted + `) (?:TO|FROM) (PUBLIC|` + quoted + `)(?:@(` + quoted + `))?`)
	roleLine  = regexp.MustCompile(`^GRANT ((?:` + quoted + `@` + quoted + `,?)+) TO `)
	// onePrivilege matches a privilege, with its columns if it has any.
	onePrivilege = regexp.MustCompile(`[A-Z][A-Z_ ]*(?:\((?:[^()` + "`" + `]|` + quoted + `)*\))?`)
	// opensDatabases matches the global privileges with which an account can use any database.
	opensDatabases = regexp.MustCompile(`\b(ALL|SELECT|INSERT|UPDATE|DELETE|CREATE|DROP|ALTER|INDEX|REFERENCES|TRIGGER|VIEW|TABLES|EXECUTE|EVENT)\b`)
)

// account reads the grants of user@host, or for "" those of the session. For a definer, MariaDB ignores roles.
func (s *Source) account(ctx context.Context, user string, definer bool) (account, error) {
	statement, isOwn := "SHOW GRANTS", user == ""
	if !isOwn {
		statement += " FOR " + accountName(user)
	} else if err := s.one(ctx, "SELECT CURRENT_USER()", &user); err != nil {
		return account{}, s.wrap(ctx, err)
	}
	settings, err := s.grantSettings(ctx)
	if err != nil {
		return account{}, err
	}

	// The session is in the database, so some grant must allow that.
	grantee := Grantee{Host: user[strings.LastIndexByte(user, '@')+1:], name: accountName(user), grantSettings: settings, usesUnseenGrant: isOwn}
	a, err := s.readGrants(ctx, statement, account{Grantee: grantee, database: s.database}, definer)

	// MySQL lists the privileges of roles that are not active only on request.
	if err == nil && a.roles != "" {
		var withRoles account
		withRoles, err = s.readGrants(ctx, "SHOW GRANTS FOR "+a.name+" USING "+a.roles, account{}, false)
		a.byRoles = withRoles.own
	}

	isUnescaped := func(held heldGrant) bool { return held.table == "" && a.isSameName(held.database, s.database) }
	if err == nil && hasWildcard(s.database) && slices.ContainsFunc(a.own, isUnescaped) {
		a.unambiguous = s.database
		const matches = "SELECT SCHEMA_NAME AS name FROM information_schema.SCHEMATA WHERE SCHEMA_NAME LIKE ?"
		err = s.eachVia(ctx, s.pool, matches, []any{s.database}, func(cell map[string]string) {
			if name := cell["name"]; !a.isSameName(name, s.database) && a.matches(s.database, name) {
				a.unambiguous = ""
			}
		})
	}
	return a, err
}

// readGrants adds the result of a SHOW GRANTS to an account.
func (s *Source) readGrants(ctx context.Context, statement string, a account, definer bool) (account, error) {
	a.has = map[privilege]bool{}
	err := s.each(ctx, statement, nil, func(cell map[string]string) {
		for _, line := range cell {
			if m := roleLine.FindStringSubmatch(line); m != nil {
				a.roles = strings.TrimPrefix(a.roles+","+m[1], ",")
			}
			a.note(line, definer)
		}
	})
	return a, err
}

// note takes over one line of SHOW GRANTS. Privileges on single columns do not count for [account.may].
func (a *account) note(line string, definer bool) {
	m := grantLine.FindStringSubmatch(line)
	if m == nil {
		return
	}
	granted, database, table, grantee, host := m[1] == "GRANT", m[3], m[4], m[5], m[6]
	privileges := slices.DeleteFunc(onePrivilege.FindAllString(m[2], -1), func(name string) bool { return name == "USAGE" })

	var scopes []string
	switch {
	case database == "*":
		scopes = []string{everywhere, ""}
	case table == "*" && a.matches(unquote(database), a.database):
		scopes = []string{""}
	case table != "*" && a.isSameName(unquote(database), a.database):
		scopes = []string{unquote(table)}
	}
	if len(scopes) == 1 || (database == "*" && opensDatabases.MatchString(m[2])) {
		a.usesUnseenGrant = false
	}

	isOfRole := host == "" && grantee != "PUBLIC"
	if definer && isOfRole {
		return
	}
	for _, name := range privileges {
		for _, scope := range scopes {
			a.has[privilege{name, scope}] = granted
		}
	}

	if strings.HasSuffix(line, " WITH GRANT OPTION") {
		privileges = append(privileges, "GRANT OPTION")
	}
	switch {
	case !granted: // a partial revoke
		a.global = nil
	case host == "": // MariaDB lists roles and PUBLIC too
	case database == "*":
		a.global = append(a.global, privileges...)
	case table == "*":
		a.own = append(a.own, heldGrant{database: unquote(database), privileges: privileges})
	default:
		a.own = append(a.own, heldGrant{database: unquote(database), table: unquote(table), privileges: privileges})
	}
}

func accountName(user string) string {
	at := max(0, strings.LastIndexByte(user, '@'))
	return quote(user[:at]) + "@" + quote(strings.TrimPrefix(user[at:], "@"))
}

func unquote(s string) string {
	return strings.ReplaceAll(s[1:len(s)-1], s[:1]+s[:1], s[:1])
}

// like reports whether a name matches the pattern of a grant on databases.
func like(pattern, name string) bool {
	expression := strings.NewReplacer(`\\\\`, `\\`, `\\_`, "_", `\\%`, "%", `\\`, "", "_", ".", "%", ".*").Replace(regexp.QuoteMeta(pattern))
	matches, _ := regexp.MatchString("^"+expression+"$", name)
	return matches
}

// PrivilegeError means that an account lacks privileges.
type PrivilegeError struct {
	For    string   // what it cannot do
	Grants []string // the statements that mend it
}

func (e *PrivilegeError) Error() string {
	return "the MySQL account may not " + e.For + "; as an administrator, run: " + strings.Join(e.Grants, "; ")
}

// Unwrap returns ErrDenied.
func (e *PrivilegeError) Unwrap() error { return ErrDenied }

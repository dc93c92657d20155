package mysql

import (
	"context"
	"maps"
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
	err = s.each(ctx, "SHOW GLOBAL VARIABLES LIKE 'partial_revokes'", nil, func(cell map[string]string) { on = cell["value"] == "ON" })
	return on, err
}

// account has what an account may do in a source's database.
type account struct {
	name           string // as GRANT wants it
	database       string
	partialRevokes bool
	has            map[privilege]bool

	// byWildcard has the privileges from grants that match the database with a wildcard. The server uses only the grant
	// that matches best, so a new one on the database alone must repeat them.
	byWildcard map[string]bool
}

func (a account) databaseScope() string { return DatabaseScope(a.database, a.partialRevokes) }

// matches reports whether a grant on all tables of the given name applies to the database.
func (a account) matches(name string) bool {
	if a.partialRevokes {
		return name == a.database
	}
	return like(name, a.database)
}

func (a account) may(p privilege) bool {
	return slices.ContainsFunc([]string{p.name, "ALL PRIVILEGES"}, func(name string) bool {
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
		scope := quote(a.database) + "." + quote(table)
		switch table {
		case "":
			scope = a.databaseScope()
			missing[table] = append(missing[table], slices.Sorted(maps.Keys(a.byWildcard))...)
		case everywhere:
			scope = everywhere
		}
		grants = append(grants, "GRANT "+strings.Join(distinct(missing[table]), ", ")+" ON "+scope+" TO "+a.name)
	}
	return grants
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
	grantLine  = regexp.MustCompile(`^(GRANT|REVOKE) (.+) ON (\*|` + quoted + `)\.(\*|` + quoted + `) (?:TO|FROM) (PUBLIC|` + quoted + `)(@?)`)
	columnList = regexp.MustCompile(`[A-Z ]+\((?:[^()` + "`" + `]|` + quoted + `)*\)`)
)

// account reads the grants of user@host, or for "" those of the session. For a definer, MariaDB ignores roles.
func (s *Source) account(ctx context.Context, user string, definer bool) (account, error) {
	statement := "SHOW GRANTS"
	if user != "" {
		statement += " FOR " + accountName(user)
	} else if err := s.one(ctx, "SELECT CURRENT_USER()", &user); err != nil {
		return account{}, s.wrap(ctx, err)
	}
	partialRevokes, err := s.PartialRevokes(ctx)
	if err != nil {
		return account{}, err
	}

	a := account{name: accountName(user), database: s.database, partialRevokes: partialRevokes,
		has: map[privilege]bool{}, byWildcard: map[string]bool{}}
	err = s.each(ctx, statement, nil, func(cell map[string]string) {
		for _, line := range cell {
			if m := grantLine.FindStringSubmatch(line); m != nil && (!definer || m[5] == "PUBLIC" || m[6] != "") {
				a.note(m[1] == "GRANT", m[2], m[3], m[4])
			}
		}
	})
	return a, err
}

// note takes over one line of SHOW GRANTS. Privileges on single columns do not count.
func (a account) note(granted bool, privileges, database, table string) {
	var scopes []string
	wildcard := false
	switch {
	case database == "*":
		scopes = []string{everywhere, ""}
	case table == "*" && a.matches(unquote(database)):
		scopes = []string{""}
		wildcard = quote(unquote(database))+".*" != a.databaseScope()
	case table != "*" && unquote(database) == a.database:
		scopes = []string{unquote(table)}
	}

	for name := range strings.SplitSeq(columnList.ReplaceAllString(privileges, ""), ",") {
		for _, scope := range scopes {
			a.has[privilege{strings.TrimSpace(name), scope}] = granted
		}
		if wildcard {
			a.byWildcard[strings.TrimSpace(name)] = true
		}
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

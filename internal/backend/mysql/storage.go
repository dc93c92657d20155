package mysql

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Storage has InnoDB's ids of the tables and partitions of a database. An id changes when its table is created anew,
// truncated or rebuilt, of which no trigger learns.
type Storage struct {
	Server string // ids are comparable only on one server
	Grant  string // what the account needs to see them; empty if it does

	ids           map[string]string // by the name of the file
	before, after map[string]string // the server's counts of DDL statements around the reading
}

// Storage reads the ids. The server goes through all its tables for that.
func (o *OutboxSource) Storage(ctx context.Context) (Storage, error) {
	s := o.source
	id, err := s.Identity(ctx)
	if err != nil {
		return Storage{}, err
	}
	a, err := o.account(ctx)
	out := Storage{Server: fmt.Sprint(id.UUID, "/", id.ServerID), Grant: strings.Join(a.lacks(privilege{"PROCESS", everywhere}), ""), ids: map[string]string{}}
	if err != nil || out.Grant != "" {
		return out, err
	}
	tables := "INNODB_TABLES"
	if id.Flavour == flavourMariaDB {
		tables = "INNODB_SYS_TABLES"
	}

	if out.before, err = o.countDDL(ctx); err != nil {
		return out, err
	}
	if out.ids, err = o.readIDs(ctx, "TABLE_ID", tables); err != nil {
		return out, err
	}
	out.after, err = o.countDDL(ctx)
	return out, err
}

// Tablespaces reads the ids of the tables' files, which change together with those of [OutboxSource.Storage]. It waits for no lock,
// but lacks the tables that share a file. It returns no ids for MariaDB, where Storage does not wait either.
func (o *OutboxSource) Tablespaces(ctx context.Context) (Storage, error) {
	id, err := o.source.Identity(ctx)
	if err != nil || id.Flavour == flavourMariaDB {
		return Storage{}, err
	}
	ids, err := o.readIDs(ctx, "SPACE", "INNODB_TABLESPACES_BRIEF")
	return Storage{Server: fmt.Sprint(id.UUID, "/", id.ServerID), ids: ids}, err
}

func (o *OutboxSource) readIDs(ctx context.Context, column, view string) (map[string]string, error) {
	ids := map[string]string{}
	question := "SELECT NAME AS name, " + column + " AS id FROM information_schema." + view + " WHERE NAME REGEXP ?"
	return ids, o.source.each(ctx, question, []any{"^" + filePattern(o.source.database) + "/"}, func(cell map[string]string) { ids[cell["name"]] = cell["id"] })
}

// replacingDDL has the server's counters of all statements that can empty a table, or put another one in its place.
var replacingDDL = []string{"Com_truncate", "Com_create_table", "Com_alter_table", "Com_rename_table", "Com_drop_table", "Com_drop_db"}

const optimizingDDL = "Com_optimize"

func (o *OutboxSource) countDDL(ctx context.Context) (map[string]string, error) {
	counts := map[string]string{}
	question := "SHOW GLOBAL STATUS WHERE Variable_name IN ('" + optimizingDDL + "', '" + strings.Join(replacingDDL, "', '") + "')"
	return counts, o.source.each(ctx, question, nil, func(cell map[string]string) { counts[cell["variable_name"]] = cell["value"] })
}

// OnlyOptimizedSince reports whether OPTIMIZE TABLE, which keeps all rows, is the only DDL that the server has begun since an
// earlier reading.
func (s Storage) OnlyOptimizedSince(earlier Storage) bool {
	hasRun := func(counter string) bool { return s.after[counter] != earlier.before[counter] }
	return s.Server == earlier.Server && hasRun(optimizingDDL) && !slices.ContainsFunc(replacingDDL, hasRun)
}

// Truncations returns how many TRUNCATE statements the server has begun since its start, or "" if it does not tell. Unlike
// [OutboxSource.Storage], it opens no table, so it is quick and waits for no lock.
func (o *OutboxSource) Truncations(ctx context.Context) (count string, err error) {
	err = o.source.each(ctx, "SHOW GLOBAL STATUS LIKE 'Com_truncate'", nil, func(cell map[string]string) { count = cell["value"] })
	return count, err
}

// mayTruncate matches each TRUNCATE statement, also after a comment, but not a call of the function with that name.
var mayTruncate = regexp.MustCompile("(?i)truncate[\\s`\"/*#-]")

// isTruncate matches only such statements.
var isTruncate = regexp.MustCompile(`(?is)^\s*(/\*.*?\*/\s*)?truncate\b`)

// Truncating reports whether a TRUNCATE may be running, and how many certainly still wait for their table's lock. Without PROCESS,
// the account sees only its own sessions.
func (o *OutboxSource) Truncating(ctx context.Context) (mayRun bool, waiting int, err error) {
	const question = "SELECT INFO AS statement, STATE AS state FROM information_schema.PROCESSLIST WHERE INFO LIKE '%truncate%'"
	err = o.source.eachVia(ctx, o.source.pool, question, nil, func(cell map[string]string) {
		mayRun = mayRun || mayTruncate.MatchString(cell["statement"])
		if cell["state"] == "Waiting for table metadata lock" && isTruncate.MatchString(cell["statement"]) {
			waiting++
		}
	})
	return mayRun, waiting, err
}

// Of returns the ids of a table as one text, or "" if they are not known.
func (s Storage) Of(table string) string {
	var exact, folded []string
	pattern := "/" + filePattern(table) + "(#[pP]#.*)?$"
	same, similar := regexp.MustCompile(pattern), regexp.MustCompile("(?i)"+pattern)
	for name, id := range s.ids {
		if same.MatchString(name) {
			exact = append(exact, id)
		} else if similar.MatchString(name) {
			folded = append(folded, id)
		}
	}
	if len(exact) == 0 {
		exact = folded // the server has its names in lower case
	}
	slices.Sort(exact)
	return strings.Join(exact, " ")
}

// filePattern returns a regular expression for a name in the server's encoding for files. It abbreviates many letters
// by a table of its own, so each of them matches any abbreviation.
func filePattern(name string) string {
	var b strings.Builder
	for _, r := range name {
		switch {
		case r > unicode.MaxASCII:
			fmt.Fprintf(&b, "@(%04x|..)", r)
		case r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
			b.WriteRune(r)
		default:
			fmt.Fprintf(&b, "@%04x", r)
		}
	}
	return b.String()
}

// Fingerprint returns a text that two accounts get if they use the same database on the same running server. A copy of
// the server has another one.
func (s *Source) Fingerprint(ctx context.Context) (string, error) {
	var database string
	known, _, err := s.observe(ctx, func(*profile) string { return ", DATABASE()" }, &database)
	if err != nil {
		return "", err
	}
	life, err := s.life(ctx, known)
	if err != nil {
		return "", s.wrap(ctx, err)
	}
	sum := sha256.Sum256([]byte(life + "\x00" + database))
	return hex.EncodeToString(sum[:8]), nil
}

// Fingerprint is [Source.Fingerprint] for the outbox account.
func (o *OutboxSource) Fingerprint(ctx context.Context) (string, error) {
	return o.source.Fingerprint(ctx)
}

// Fingerprint is [Source.Fingerprint] for the operator's account.
func (s *Schema) Fingerprint(ctx context.Context) (string, error) { return s.source.Fingerprint(ctx) }

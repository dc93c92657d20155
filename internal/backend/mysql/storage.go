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

	ids   tableIDs
	files tableIDs // the ids of the tablespaces, which were read first; only on MySQL

	before, after ddlCounts // around the reading; before is nil if a statement that it counts may still have been running
}

// tableIDs has one kind of id for the tables and partitions of a database.
type tableIDs struct {
	byName  map[string]string
	pattern func(name string) string // returns a regular expression for a name as the server lists it
}

// Storage reads the ids. The server goes through all its tables for that.
func (o *OutboxSource) Storage(ctx context.Context) (Storage, error) {
	id, err := o.source.Identity(ctx)
	if err != nil {
		return Storage{}, err
	}
	a, err := o.account(ctx)
	out := Storage{Server: serverOf(id), Grant: strings.Join(a.lacks(privilege{"PROCESS", everywhere}), "")}
	if err != nil || out.Grant != "" {
		return out, err
	}

	if out.before, err = o.countEndedDDL(ctx); err != nil {
		return out, err
	}
	tables := "INNODB_SYS_TABLES"
	if id.Flavour != flavourMariaDB {
		tables = "INNODB_TABLES"
		out.files = o.readFiles(ctx)
	}
	if out.ids, err = o.readIDs(ctx, "TABLE_ID", tables, filePattern); err != nil {
		return out, err
	}
	out.after, err = o.countDDL(ctx)
	return out, err
}

func serverOf(id Identity) string { return fmt.Sprint(id.UUID, "/", id.ServerID) }

// IsCurrent reports whether some tables certainly still have the ids of a reading. Unlike another reading, it waits for no lock.
// It can only tell on MySQL, and only for tables that have files of their own, which are replaced together with the ids.
func (o *OutboxSource) IsCurrent(ctx context.Context, reading Storage, tables []string) bool {
	if len(reading.files.byName) == 0 {
		return false
	}
	if id, err := o.source.Identity(ctx); err != nil || serverOf(id) != reading.Server {
		return false
	}

	files := o.readFiles(ctx)
	return !slices.ContainsFunc(tables, func(table string) bool {
		id := files.of(table)
		return id == "" || id != reading.files.of(table)
	})
}

// readFiles returns no ids after an error, because the reading of the tables' ids does without them.
func (o *OutboxSource) readFiles(ctx context.Context) tableIDs {
	files, err := o.readIDs(ctx, "SPACE", "INNODB_TABLESPACES_BRIEF", regexp.QuoteMeta)
	if err != nil {
		return tableIDs{}
	}
	return files
}

func (o *OutboxSource) readIDs(ctx context.Context, column, view string, pattern func(string) string) (tableIDs, error) {
	ids := tableIDs{byName: map[string]string{}, pattern: pattern}
	question := "SELECT NAME AS name, " + column + " AS id FROM information_schema." + view + " WHERE NAME REGEXP ?"
	return ids, o.source.each(ctx, question, []any{"^" + pattern(o.source.database) + "/"}, func(cell map[string]string) { ids.byName[cell["name"]] = cell["id"] })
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
func (s Storage) Of(table string) string { return s.ids.of(table) }

func (t tableIDs) of(table string) string {
	if len(t.byName) == 0 {
		return ""
	}

	var exact, folded []string
	pattern := "/" + t.pattern(table) + "(#[pP]#.*)?$"
	same, similar := regexp.MustCompile(pattern), regexp.MustCompile("(?i)"+pattern)
	for name, id := range t.byName {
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

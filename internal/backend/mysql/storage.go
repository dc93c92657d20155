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

	ids map[string]string // by the name of the file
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
	return out, s.each(ctx, "SELECT NAME AS name, TABLE_ID AS id FROM information_schema."+tables+" WHERE NAME REGEXP ?", []any{"^" + filePattern(s.database) + "/"},
		func(cell map[string]string) { out.ids[cell["name"]] = cell["id"] })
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

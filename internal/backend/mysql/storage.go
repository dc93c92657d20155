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
	byTable map[string][]string      // by the name that the server lists; a table has one id for each partition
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
	if id.Flavour != flavourMariaDB {
		out.files = o.readFiles(ctx)
	}
	if out.ids, err = o.readTables(ctx, id); err != nil {
		return out, err
	}
	out.after, err = o.countDDL(ctx)
	return out, err
}

func serverOf(id Identity) string { return fmt.Sprint(id.UUID, "/", id.ServerID) }

// ChangedSince returns those of some tables that no longer have the ids of a reading. It is cheaper than another reading, and waits for no
// lock. On MySQL, it knows that only for tables that have files of their own, which are replaced together with the ids.
func (o *OutboxSource) ChangedSince(ctx context.Context, reading Storage, tables []string) (changed []string, isKnown bool) {
	id, err := o.source.Identity(ctx)
	if err != nil || serverOf(id) != reading.Server || reading.Grant != "" {
		return nil, false
	}

	var former, present tableIDs
	if id.Flavour == flavourMariaDB {
		former = reading.ids
		present, err = o.readTables(ctx, id)
	} else {
		former, present = reading.files, o.readFiles(ctx)
	}
	if err != nil || present.byTable == nil {
		return nil, false
	}

	for _, table := range tables {
		if sharesFile := former.of(table) == "" && reading.Of(table) != ""; sharesFile {
			return nil, false
		}
		if present.of(table) != former.of(table) {
			changed = append(changed, table)
		}
	}
	return changed, true
}

func (o *OutboxSource) readTables(ctx context.Context, id Identity) (tableIDs, error) {
	view := "INNODB_TABLES"
	if id.Flavour == flavourMariaDB {
		view = "INNODB_SYS_TABLES"
	}
	return o.readIDs(ctx, "TABLE_ID", view, filePattern)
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
	ids := tableIDs{byTable: map[string][]string{}, pattern: pattern}
	question := "SELECT NAME AS name, " + column + " AS id FROM information_schema." + view + " WHERE NAME REGEXP ?"
	return ids, o.source.each(ctx, question, []any{"^" + pattern(o.source.database) + "/"}, func(cell map[string]string) {
		_, table, _ := strings.Cut(cell["name"], "/")
		table, _, _ = strings.Cut(table, "#p#") // MySQL's mark of a partition
		table, _, _ = strings.Cut(table, "#P#") // MariaDB's
		ids.byTable[table] = append(ids.byTable[table], cell["id"])
	})
}

// Of returns the ids of a table as one text, or "" if they are not known.
func (s Storage) Of(table string) string { return s.ids.of(table) }

func (t tableIDs) of(table string) string {
	if len(t.byTable) == 0 {
		return ""
	}

	// Most names are listed as they are. That spares hundreds of caches a search each.
	pattern := t.pattern(table)
	ids, isListed := t.byTable[table]
	if !isListed || pattern != table {
		ids = t.matching(pattern)
	}
	if len(ids) == 0 {
		ids = t.matching("(?i)" + pattern) // the server has its names in lower case
	}
	return strings.Join(slices.Sorted(slices.Values(ids)), " ")
}

func (t tableIDs) matching(pattern string) (found []string) {
	name := regexp.MustCompile("^" + pattern + "$")
	for table, ids := range t.byTable {
		if name.MatchString(table) {
			found = append(found, ids...)
		}
	}
	return found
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

package lifecycle

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client/api"
)

// keyColumn is the column k of a site, of which its keys are made.
type keyColumn struct {
	definition string
	format     string   // of its value, with the row's id as the argument
	spell      spelling // of the application
}

func (c keyColumn) value(id int) string { return fmt.Sprintf(c.format, id) }

var (
	slugColumn    = keyColumn{"VARCHAR(60) NOT NULL", "slug-%d", spellText}
	integerColumn = keyColumn{"INT NOT NULL", "1%02d", spellInteger}
)

// migration gives the key column another type. The application keeps its spelling.
type migration struct {
	name     string
	column   keyColumn
	up, down []string

	// newSpelling is the form of the new type, as docs/mappings.md has it. It is nil for a harmless migration, which is never reverted.
	newSpelling spelling
}

func modifyKeyColumn(definition string) string { return "ALTER TABLE @ MODIFY k " + definition }

// retyping returns a migration that is one statement in each direction.
func retyping(name string, column keyColumn, newType string, newSpelling spelling) migration {
	return migration{name: name, column: column, newSpelling: newSpelling,
		up: []string{modifyKeyColumn(newType + " NOT NULL")}, down: []string{modifyKeyColumn(column.definition)}}
}

// respellingMigrations returns the migrations after which MySQL prints the column in another form.
func respellingMigrations() []migration {
	const dashedUUID = "LOWER(INSERT(INSERT(INSERT(INSERT(HEX(k), 21, 0, '-'), 17, 0, '-'), 13, 0, '-'), 9, 0, '-'))"
	uuid := keyColumn{"CHAR(36) NOT NULL", "123e4567-e89b-12d3-a456-4266554400%02d", spellUUID}
	date := keyColumn{"DATE NOT NULL", "2024-03-%02d", spellLike("2024-03-01")}
	moment := keyColumn{"DATETIME NOT NULL", "2024-03-01 08:30:%02d", spellLike("2024-03-01 08:30:00")}
	price := keyColumn{"DECIMAL(5,1) NOT NULL", "1%02d.5", spellLike("101.5")}
	anyBytes := modifyKeyColumn("VARBINARY(36) NOT NULL")

	return []migration{
		retyping("VARCHAR becomes VARBINARY", slugColumn, "VARBINARY(60)", spellHex),
		retyping("INT becomes DECIMAL", integerColumn, "DECIMAL(10,2)", spellAsStored),
		retyping("INT gets ZEROFILL", integerColumn, "INT(8) ZEROFILL", spellInteger),
		retyping("DECIMAL gets another place", price, "DECIMAL(9,2)", spellAsStored),
		retyping("DATE becomes DATETIME", date, "DATETIME", spellAsStored),
		retyping("DATETIME gets milliseconds", moment, "DATETIME(3)", spellAsStored),
		{name: "a UUID becomes BINARY(16)", column: uuid, newSpelling: spellHex,
			up:   []string{anyBytes, "UPDATE @ SET k = UNHEX(REPLACE(k, '-', ''))", modifyKeyColumn("BINARY(16) NOT NULL")},
			down: []string{anyBytes, "UPDATE @ SET k = " + dashedUUID, modifyKeyColumn(uuid.definition)}},
	}
}

// harmlessMigrations returns the migrations after which each value prints as before.
func harmlessMigrations() []migration {
	var members []string
	for id := 1; id <= siteRows; id++ {
		members = append(members, fmt.Sprintf("'kind-%d'", id))
	}
	enum := keyColumn{"ENUM(" + strings.Join(members, ", ") + ") NOT NULL", "kind-%d", spellText}
	latin := keyColumn{"VARCHAR(60) CHARACTER SET latin1 NOT NULL", "café-%d", spellText}

	return []migration{
		{name: "latin1 becomes utf8mb4", column: latin, up: []string{"ALTER TABLE @ CONVERT TO CHARACTER SET utf8mb4"}},
		retyping("VARCHAR gets wider", slugColumn, "VARCHAR(200)", nil),
		retyping("INT becomes BIGINT", integerColumn, "BIGINT", nil),
		retyping("ENUM becomes VARCHAR", enum, "VARCHAR(60)", nil),
	}
}

// playHarmless requires that the cache goes on without a person. With triggers, any ALTER TABLE may look like a TRUNCATE, and
// docs/triggers.md lets an adopted cache wait for a repair then.
func (m migration) playHarmless(s *site) {
	s.open(m.column, adoptedRowKeys(false))
	s.migrate(m.name, m.up)
	sinceMigration := s.stopwatch()

	if s.way == api.WayBinlog {
		s.awaitCurrent()
	} else {
		s.awaitCurrentWithOperator()
	}

	s.read()
	s.changeRows()
	s.judgePastRecheck(sinceMigration)
	s.awaitCurrent()
}

// playRespelling lets the application go on with its keys, which Quiesce may no longer invalidate. The operator acts only after the
// recheck: either the migration is reverted, or the application gets the new spelling and its file is applied again.
func (m migration) playRespelling(s *site, reverts bool) {
	s.open(m.column, adoptedRowKeys(false))
	s.migrate(m.name, m.up)
	sinceMigration := s.stopwatch()

	// The repair after the migration may remove the former keys once. So the application stores them again, and their rows change again.
	s.judgeUntil("the repair after the migration", func(v verdict) bool { return v.isCurrent() || v.awaitsPerson() })
	s.read()
	s.changeRows()
	s.judgePastRecheck(sinceMigration)

	s.helped = true
	if reverts {
		s.migrate("the migration is reverted", m.down)
	} else {
		s.note("the application gets the new spelling, and its file is applied")
		s.deploy(m.newSpelling)
		s.read()
		s.changeRows()
		s.applyFile()
		s.usesNewForm = true
	}
	s.awaitCurrentWithOperator()
}

// migrate runs the statements of a migration, after which the application changes rows.
func (s *site) migrate(name string, statements []string) {
	s.note("%s", name)
	s.exec(statements...)
	add(&randomTotal.Migrations, 1)

	s.changeRows()
	if s.way == api.WayTrigger {
		s.awaitNotice()
	}
}

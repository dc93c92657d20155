package lifecycle

import (
	"database/sql"
	"fmt"
	"strings"
	"time"

	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

// caseMax limits each wait of a case.
const caseMax = 3 * time.Minute

// scene is the table of one case. In statements and commands, @ stands for its name.
type scene struct {
	*world
	t     harness.T
	table string
	app   application
	appDB *sql.DB
	late  func() time.Duration

	withOwner  bool   // the mapping has the column owner, too
	adopted    bool   // readers fill the cache, so a key may be absent
	noteColumn string // the present name of the column note, if it was renamed
	addFlags   string
	added      bool

	planted *bystanders.Keys // nil if the scene has planted none
}

func newScene(t harness.T, w *world, table string) *scene {
	s := &scene{t: t, table: table, late: harness.Lateness(t)}
	s.moveToWorld(w)
	return s
}

// moveToWorld is for a case that needs servers and a cluster of its own. It must come before create.
func (s *scene) moveToWorld(w *world) {
	s.world, s.appDB = w, open(s.t, w.dsn("app"))
	s.appDB.SetMaxIdleConns(1)
}

func (s *scene) named(text string) string { return strings.ReplaceAll(text, "@", s.table) }

// exec runs statements as an administrator.
func (s *scene) exec(statements ...string) {
	for _, statement := range statements {
		services.Exec(s.t, admin(s.t, s.pair), s.named(statement))
	}
}

// texts returns one column of a result.
func (s *scene) texts(query string, column int) (out []string) {
	rows, err := admin(s.t, s.pair).QueryContext(s.t.Context(), s.named(query))
	if err != nil {
		s.t.Fatal(err)
	}
	defer rows.Close()
	names, _ := rows.Columns()
	cells := make([]any, len(names))
	for i := range cells {
		cells[i] = new(sql.NullString)
	}
	for rows.Next() && rows.Scan(cells...) == nil {
		out = append(out, cells[column].(*sql.NullString).String)
	}
	if err := rows.Err(); err != nil {
		s.t.Fatal(err)
	}
	return out
}

// quiesce runs the command line, and requires an exit code and texts in the output.
func (s *scene) quiesce(arguments string, code int, says ...string) string {
	s.t.Helper()
	var parts []string
	for _, text := range says {
		parts = append(parts, s.named(text))
	}
	return s.try(arguments).Want(s.t, code, parts...)
}

// try runs the command line, which may fail.
func (s *scene) try(arguments string) harness.Result {
	return s.run(s.t, "quiesce --timeout 1m "+strings.NewReplacer("@tcp", "@tcp", "@", s.table).Replace(arguments))
}

const columns = "id INT PRIMARY KEY, price INT, note MEDIUMTEXT, owner INT"

// create creates the table with nine rows, and starts the application. more follows the columns.
func (s *scene) create(more string) {
	s.exec("CREATE TABLE @ (" + columns + more + ")")
	for id := 1; id <= 9; id++ {
		s.exec(fmt.Sprintf("INSERT INTO @ VALUES (%d, 10, 'first', %d)", id, 1+id%3))
	}
	s.app.start(s.t, s.appDB, s.table)
}

func (s *scene) add() {
	s.added = true
	if s.withOwner {
		s.quiesce("cache add @"+s.addFlags, 0, "are in the cache")
	} else {
		s.quiesce("cache add @ --exclude owner"+s.addFlags, 0, "are in the cache")
	}
}

// begin is create and add.
func (s *scene) begin() {
	s.create("")
	s.add()
}

// deliver changes rows, and waits until Redis has that.
func (s *scene) deliver(statements ...string) {
	s.exec(statements...)
	s.quiesce("cache wait @", 0)
}

// dump returns what mysqldump writes for the table: its definition, its rows, and then its triggers.
func (s *scene) dump() []string {
	out := []string{s.named("DROP TABLE IF EXISTS @"), s.texts("SHOW CREATE TABLE @", 1)[0]}
	out = append(out, s.texts("SELECT CONCAT('INSERT INTO @ VALUES (', CONCAT_WS(', ', id, price, QUOTE(note), QUOTE(owner)), ')') FROM @", 0)...)
	for _, name := range s.triggers() {
		out = append(out, s.texts("SHOW CREATE TRIGGER "+name, 2)[0])
	}
	return out
}

func (s *scene) triggers() []string {
	return s.texts(`SELECT TRIGGER_NAME FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = DATABASE() AND TRIGGER_NAME LIKE 'quiesce\_@\_%'`, 0)
}

// remove undoes add, and requires that nothing is left.
func (s *scene) remove() {
	if s.added {
		s.quiesce("cache rm @ --keys", 0, "@ is removed")
	}
	s.requireNothing()
}

func (s *scene) requireNothing() {
	s.quiesce("mapping show @", 1, "mapping_not_found")
	if triggers, keys := s.triggers(), s.keys(); len(triggers)+len(keys) > 0 {
		s.t.Errorf("triggers %v and keys %v are there", triggers, keys)
	}
}

package firstuse

import (
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	driver "github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
	"github.com/quiescehq/quiesce/cluster_test/kit/tier"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
)

func (u *user) ask(query string) string {
	u.t.Helper()
	return services.Value[string](u.t, u.db, query)
}

func (u *user) hasMariaDB() bool { return strings.Contains(u.ask("SELECT @@version"), "MariaDB") }

// loginOf returns user:password from the configuration in a folder.
func (u *user) loginOf(folder string) string {
	return u.Must(u.t, `echo "$(grep -m 1 -oE 'quiesce_[a-z2-7]{6}' "$1/node.yaml"):$(sed -n 's/^mysql.main=//p' "$1/passwords")"`, folder)
}

// connect returns connections of user:password.
func (u *user) connect(login string) *sql.DB {
	return services.Open(u.t, login+"@tcp("+u.addr+")/")
}

// readsOnly requires that user:password may read the table t of one database, and not that of the other.
func (u *user) readsOnly(login, own, other string) {
	u.t.Helper()
	db := u.connect(login)
	if _, err := db.Exec("SELECT id FROM " + mysql.Quote(own) + ".t"); err != nil {
		u.t.Errorf("%s cannot read %s: %v", login, own, err)
	}
	if _, err := db.Exec("SELECT id FROM " + mysql.Quote(other) + ".t"); err == nil {
		u.t.Errorf("%s can read %s besides %s", login, other, own)
	}
}

func TestGrants_CoverNoOtherDatabase(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	neighbours := map[string]string{"shop_1": "shop21", "a%b": "a-and-b", `c\d`: "cd"}
	for own, other := range neighbours {
		u.createDatabases(own, other)
	}
	try := func(flags string) {
		for own, other := range neighbours {
			for _, way := range []string{"--triggers=false", "--triggers"} {
				u.Must(t, `rm -rf made; quiesce-node init made --yes --mysql "${M%/shop}/$1" --redis "$R" --port "$2" "$3"`,
					url.PathEscape(own), freePort(t), way)
				u.readsOnly(u.loginOf("made"), own, other)
			}
			script := u.Must(t, `quiesce source tables --database "$1" `+flags, own)
			u.exec(strings.ReplaceAll(script, "<password>", "'secret'"))
			for _, account := range []string{"quiesce_read", "quiesce_binlog", "quiesce_triggers"} {
				u.readsOnly(account+":secret", own, other)
			}
		}
	}
	try("")
	if !u.hasMariaDB() {
		u.exec("SET GLOBAL partial_revokes = ON")
		try("--partial-revokes")
	}
}

func TestInit_ItsAccountIsNotHiddenByAnonymousOnes(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	const hidden = "no anonymous account takes precedence"
	local := []string{"localhost", "127.0.0.1"}
	u.exec("CREATE USER ''@'localhost', ''@'127.0.0.1', ''@'db.example'")
	command := `quiesce-node init made --yes --mysql "$M" --redis "$R" --port ` + freePort(t)
	u.want(command, 1, hidden)
	for _, host := range local {
		u.exec(fmt.Sprintf(`CREATE USER admin@'%[1]s' IDENTIFIED BY '%[2]s'; GRANT ALL ON *.* TO admin@'%[1]s' WITH GRANT OPTION;
			CREATE USER app@'%[1]s' IDENTIFIED BY 'app'; GRANT SELECT ON shop.* TO app@'%[1]s'`, host, password))
	}
	u.want(command, 0, "'@'localhost' IDENTIFIED", "'@'db.example' IDENTIFIED", "checks passed")

	// A second run completes an account that exists only for '%'.
	account, _, _ := strings.Cut(u.loginOf("made"), ":")
	for _, host := range local {
		u.exec("DROP USER " + account + "@'" + host + "'")
	}
	u.want("quiesce-node check made/node.yaml", 1, hidden)
	u.want(command, 0, "is set up already", "checks passed")

	// This account may not read the list of accounts.
	u.exec(printedSQL(u.Must(t, `quiesce-node init printed --print-sql --mysql "mysql://app:app@$DB/shop" --redis "$R" --port `+freePort(t))))
	u.want("quiesce-node check printed/node.yaml", 0)
}

// demandLongPasswords makes the server refuse passwords with less than 50 characters, or less than 9 of any class.
func (u *user) demandLongPasswords() {
	if !u.hasMariaDB() {
		u.exec("INSTALL COMPONENT 'file://component_validate_password'")
		u.exec(`SET GLOBAL validate_password.length = 50; SET GLOBAL validate_password.mixed_case_count = 9;
			SET GLOBAL validate_password.number_count = 9; SET GLOBAL validate_password.special_char_count = 9`)
		return
	}
	const install = "INSTALL SONAME 'simple_password_check'"
	if _, err := u.db.Exec(install); err != nil { // a server that was unpacked for tests has no plugins
		u.Must(u.t, `mkdir -p "$2"; cp "$1/usr/lib/mysql/plugin/simple_password_check.so" "$2"`,
			services.Unpacked(u.t, "mariadb-server"), u.ask("SELECT @@plugin_dir"))
		const cannotOpenLibrary = 1126
		_, err := u.db.Exec(install)
		if errors.Is(err, &driver.MySQLError{Number: cannotOpenLibrary}) {
			u.t.Skip("the plugin of this system's MariaDB does not fit the version under test: ", err)
		} else if err != nil {
			u.t.Fatal(err)
		}
	}
	u.exec(`SET GLOBAL simple_password_check_minimal_length = 50, GLOBAL simple_password_check_letters_same_case = 9,
		GLOBAL simple_password_check_digits = 9, GLOBAL simple_password_check_other_characters = 9`)
}

func TestInit_MeetsThePasswordPolicyOrSaysHowTo(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	u := newUser(t)
	u.demandLongPasswords()
	flags := ` --mysql "$M" --redis "$R" --port ` + freePort(t)
	u.want("quiesce-node init fresh --yes"+flags, 0, "checks passed")

	u.want("quiesce-node init edited --print-sql"+flags, 0)
	write := func(password string) {
		u.Must(t, `sed -i '/^mysql.main=/d' edited/passwords; echo "mysql.main=$1" >>edited/passwords`, password)
	}
	again := "quiesce-node init edited --yes" + flags
	write("ABCDEFGHIJKLMNOPQRSTUVWXYZ-q7Q")
	u.want(again, 1, "the password policy of MySQL refuses the password", "edited/passwords")
	write(`back\slash`)
	u.want(again, 1, "has a backslash")
	write(strings.Repeat("Aa1'", 13))
	u.want(again, 0, "checks passed")
	u.want("rm edited/node.yaml; "+again, 0, "checks passed")
}

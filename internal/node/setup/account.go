package setup

import (
	"crypto/rand"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"unicode"
)

// anyHost is the host of an account that may log in from everywhere.
const anyHost = "%"

// Account is the one MySQL account of a node.
type Account struct{ User, Password string }

// NewAccount returns an account with a random password that meets the server's policy. Its name has a random part too, so
// that it cannot be the account of another cluster.
func (s *Servers) NewAccount() Account {
	return Account{User: "quiesce_" + strings.ToLower(rand.Text()[:6]), Password: s.policy.newPassword()}
}

var ownUser = regexp.MustCompile(`^quiesce_[a-z2-7]{6}$`)

// MadeByInit reports whether the account has a name of [Servers.NewAccount]. Its password may have been replaced.
func (a Account) MadeByInit() bool { return ownUser.MatchString(a.User) }

// FitsStatement reports whether the password can be written into a statement. What a backslash means there depends on the
// sql_mode of whoever runs it.
func (a Account) FitsStatement() bool {
	return a.Password != "" && !strings.Contains(a.Password, `\`) && !strings.ContainsFunc(a.Password, unicode.IsControl)
}

// passwordClasses has the classes of characters that policies count. No character needs an escape in a URL or in SQL.
var passwordClasses = []string{"ABCDEFGHIJKLMNOPQRSTUVWXYZ", "abcdefghijklmnopqrstuvwxyz", "0123456789", "-._~"}

// eachClassMin gives a password 32 characters, and more than 110 random bits.
const eachClassMin = 8

// passwordPolicy has a server's demands on a new password.
type passwordPolicy struct {
	length    int
	eachClass int // the highest demand for any class
}

// policyOf reads the global variables of MySQL's validate_password, which has a dot in their names as a component and an
// underscore as a plugin, and those of MariaDB's simple_password_check.
func policyOf(settings map[string]string) (p passwordPolicy) {
	for name, value := range settings {
		demand, _ := strconv.Atoi(value) // the variables below are numbers
		switch strings.ReplaceAll(name, ".", "_") {
		case "validate_password_length", "simple_password_check_minimal_length":
			p.length = max(p.length, demand)
		case "validate_password_mixed_case_count", "validate_password_number_count", "validate_password_special_char_count",
			"simple_password_check_letters_same_case", "simple_password_check_digits", "simple_password_check_other_characters":
			p.eachClass = max(p.eachClass, demand)
		}
	}
	return p
}

// newPassword takes a character from each class in turn, so that the password contains no word of a dictionary.
func (p passwordPolicy) newPassword() string {
	length := max(p.length, len(passwordClasses)*max(p.eachClass, eachClassMin))
	password := make([]byte, length)
	for i := range password {
		class := passwordClasses[i%len(passwordClasses)]
		at, _ := rand.Int(rand.Reader, big.NewInt(int64(len(class)))) // this reader never fails
		password[i] = class[at.Int64()]
	}
	return string(password)
}

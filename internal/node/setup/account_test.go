package setup

import (
	"strings"
	"testing"
)

func TestNewAccount_MeetsThePasswordPolicy(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		variable, value   string
		length, eachClass int
	}{
		{"log_bin", "ON", 32, 8},
		{"validate_password.length", "61", 61, 8},
		{"validate_password.mixed_case_count", "9", 32, 9},
		{"validate_password.special_char_count", "10", 32, 10},
		{"validate_password_number_count", "11", 32, 11},
		{"simple_password_check_minimal_length", "50", 50, 8},
		{"simple_password_check_letters_same_case", "12", 32, 12},
		{"simple_password_check_digits", "13", 32, 13},
		{"simple_password_check_other_characters", "14", 32, 14},
	} {
		servers := &Servers{policy: policyOf(map[string]string{c.variable: c.value})}
		account := servers.NewAccount()
		if len(account.Password) < c.length || !account.MadeByInit() || !account.FitsStatement() {
			t.Errorf("%s = %s: got %+v, want an account made by init that fits a statement, with a password of at least %d bytes",
				c.variable, c.value, account, c.length)
		}
		for _, class := range passwordClasses {
			n := 0
			for _, character := range class {
				n += strings.Count(account.Password, string(character))
			}
			if n < c.eachClass {
				t.Errorf("%s = %s: %s has %d of %s", c.variable, c.value, account.Password, n, class)
			}
		}
	}
}

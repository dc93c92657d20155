package mysqlerr

import (
	"errors"
	"reflect"
)

// Error numbers that MySQL and MariaDB share.
const (
	NoColumn      = 1054
	Duplicate     = 1062
	TableDenied   = 1142
	NoTable       = 1146
	NotPreparable = 1295
	NoSavepoint   = 1305
	InTransaction = 1568
)

// Number returns the field Number of the first error in the chain that has one, or 0.
func Number(err error) uint64 {
	for ; err != nil; err = errors.Unwrap(err) {
		v := reflect.Indirect(reflect.ValueOf(err))
		if v.Kind() != reflect.Struct {
			continue
		}
		if n := v.FieldByName("Number"); n.IsValid() && n.CanUint() {
			return n.Uint()
		}
	}
	return 0
}

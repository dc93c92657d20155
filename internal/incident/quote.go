package incident

import (
	"context"
	"errors"
	"net"
	"regexp"
	"strings"

	"github.com/quiescehq/quiesce/internal/mysql"
	"github.com/quiescehq/quiesce/internal/text"
)

// quoteBytesMax has room for the MISCONF error of Redis.
const quoteBytesMax = 400

var (
	// quotedData matches from the first opening quote to the end. A value may itself contain quotes, and a server may cut it off, so
	// no later quote proves that it has ended. An apostrophe within a word opens nothing.
	quotedData = regexp.MustCompile("(?s)(^|[^\\pL])['\"`].*")
	// quotedCommand matches how Redis names a command that it refuses.
	quotedCommand = regexp.MustCompile("(run the|unknown command) ['`]([A-Za-z|_-]+)['`]")
)

// Quote returns the words of the server or the network in an error, without keys, values and passwords. It returns "" if there are
// none. They may name an address, an account and a table.
func Quote(err error) string {
	if _, diagnosed := errors.AsType[*Diagnosis](err); diagnosed {
		return ""
	}

	original := innermost(err)
	if original == context.DeadlineExceeded {
		return "timed out"
	}

	// The errors of MySQL that have a class quote only names. Any other error may repeat a part of the request.
	quote := original.Error()
	if mysql.ErrorOfNumber(mysql.ErrorNumber(original)) == nil {
		quote = quotedCommand.ReplaceAllString(quote, "$1 $2")
		quote = quotedData.ReplaceAllString(quote, "${1}"+text.Hidden)
	}
	return text.Clip(text.Escape(strings.TrimSpace(quote)), quoteBytesMax)
}

// innermost returns the error that Quiesce has wrapped. Where an error wraps two, the first is the class and the last is the original.
func innermost(err error) error {
	for {
		var inner error
		switch wrapper := err.(type) {
		case *net.OpError: // its own text has the address
		case interface{ Unwrap() error }:
			inner = wrapper.Unwrap()
		case interface{ Unwrap() []error }:
			if all := wrapper.Unwrap(); len(all) > 0 {
				inner = all[len(all)-1]
			}
		}

		if inner == nil {
			return err
		}
		err = inner
	}
}

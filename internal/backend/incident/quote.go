package incident

import (
	"context"
	"errors"
	"net"
	"strings"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// quoteBytesMax has room for the MISCONF error of Redis.
const quoteBytesMax = 400

// Quote returns the words of the server or the network in an error, or "" if there are none. They may name an address, an account and a
// table. Keys, values and passwords were removed when the error arrived.
func Quote(err error) string {
	if _, diagnosed := errors.AsType[*Diagnosis](err); diagnosed {
		return ""
	}

	original := innermost(err)
	if original == context.DeadlineExceeded {
		return "timed out"
	}
	return text.Clip(text.Escape(strings.TrimSpace(original.Error())), quoteBytesMax)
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

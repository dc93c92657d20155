package rediscache

import (
	"fmt"
	"strings"
)

// The positions of the arguments with which each call of [ApplySource] begins. Times are milliseconds by the server's clock.
const (
	argBegin     = iota // when the rows were read
	argDeadline         // after which the call writes nothing
	argNotBefore        // an earlier clock was set back
	argGuardTTL
	argTouch
	argWriter
	argEpoch
	argLastToken // of the epoch
	argForm
	argGuardRule // which keys get a new guard, see guardsFor
	argMemory    // see headroom.go
	headerArgs
)

// headerNames has the variable under which the script knows each argument.
var headerNames = [headerArgs]string{argBegin: "begin", argDeadline: "deadline", argNotBefore: "notBefore", argGuardTTL: "guardTTL",
	argTouch: "touch", argWriter: "writer", argEpoch: "epoch", argLastToken: "lastToken", argForm: "form", argGuardRule: "guardRule",
	argMemory: "memory"}

// headerSource defines these variables, and body as the position of the next argument.
var headerSource = fmt.Sprintf("local %s = unpack(ARGV, 1, %d)\nlocal body = %d", strings.Join(headerNames[:], ", "), headerArgs, headerArgs+1)

package quiescetest

import (
	"log"
	"os"
	"reflect"
)

// loggerHijacker redirects the standard logger to itself when it is linked into a program. It comes with raft-wal, which this
// package links through the released signatures of httpapi, but never calls.
const loggerHijacker = "github.com/coreos/pkg/capnslog"

// init gives the standard logger back before any test runs. It keeps what the application has set since it was taken.
func init() {
	writer := reflect.TypeOf(log.Writer())
	if writer == nil || writer.PkgPath() != loggerHijacker {
		return
	}
	log.SetOutput(os.Stderr)
	if log.Flags() == 0 {
		log.SetFlags(log.LstdFlags)
	}
}

package incident

import (
	"context"
	"errors"

	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
)

// Diagnosis is an error for which its task knows the cause and the remedy.
type Diagnosis struct{ Cause, Next string }

func (d *Diagnosis) Error() string { return d.Cause }

const accountLimit = "the MySQL account has reached its limit of connections or queries; raise it, such as max_user_connections"

var causesByRedisCode = map[string]string{
	"MISCONF":    "Redis refuses writes, because it cannot save to its disk; free space there, or correct the permissions of its directory",
	"NOREPLICAS": "Redis refuses writes, because it has fewer replicas than min-replicas-to-write; bring a replica back",
	"READONLY":   "Redis is a read-only replica; point the target at the primary, or promote this server",
	"LOADING":    "Redis is still loading its data",
	"BUSY":       "Redis is blocked by a script; wait for it, or end it with SCRIPT KILL",

	rediscache.CodeMaxClients: "Redis has too many connections; close some, or raise maxclients",
}

var causesByMySQLNumber = map[uint16]string{
	1040: "MySQL has too many connections; close some, or raise max_connections",
	1129: "MySQL has blocked this host after too many failed connections; flush its host cache",
	1203: accountLimit,
	1226: accountLimit,
	1820: "the password of the MySQL account has expired; set a new one with ALTER USER, and give it to the nodes",
}

// causesByClass is searched in order, because some classes wrap later ones.
var causesByClass = []struct {
	class error
	cause string
}{
	{mysql.ErrTooSlow, "MySQL takes too long for a statement; check its load"},
	{mysql.ErrUnreachable, "MySQL does not respond; check the network, and whether MySQL hangs"},
	{mysql.ErrDenied, "MySQL denies the account a privilege that it needs; grant it"},
	{mysql.ErrNotPrimary, "MySQL is read-only or a replica; point the source at the primary, or turn read_only off"},
	{rediscache.ErrUnreachable, "Redis does not respond; check the network, and whether Redis hangs"},
	{rediscache.ErrNotPrimary, "Redis is not the primary of these keys; point the target at the primary"},
	{rediscache.ErrSnooze, "Redis is temporarily unavailable"},
	{rediscache.ErrOutOfMemory, "Redis is out of memory; raise its maxmemory"},
	{rediscache.ErrDenied, "Redis denies the account a command or a key; allow it in the account's ACL"},
	{rediscache.ErrUnconfirmed, "too few Redis servers confirm the writes; check the replicas"},
	{rediscache.ErrConfig, "Redis cannot do what the settings of the target ask for"},
}

// Cause returns what an error of a server means, and how to fix it. It names neither an address nor an account, so anybody may read it.
func Cause(kind fsm.ServerKind, err error) string {
	if diagnosis, ok := errors.AsType[*Diagnosis](err); ok {
		return diagnosis.Cause
	}
	if unusable, ok := errors.AsType[*mysql.TableError](err); ok {
		return unusable.Problem
	}
	if failure := address.FailureOf(err); failure != nil {
		return failure.Text
	}

	if cause := causesByRedisCode[rediscache.ErrorCode(err)]; cause != "" {
		return cause
	}
	if cause := causesByMySQLNumber[mysql.ErrorNumber(err)]; cause != "" {
		return cause
	}
	for _, known := range causesByClass {
		if errors.Is(err, known.class) {
			return known.cause
		}
	}

	product := "MySQL"
	if kind == fsm.ServerTarget {
		product = "Redis"
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return product + " does not respond; check the network, and whether " + product + " hangs"
	}
	return product + " returns an unexpected error"
}

// nextStep returns the command for a failure that has its own, and otherwise "".
func nextStep(err error) string {
	if diagnosis, ok := errors.AsType[*Diagnosis](err); ok {
		return diagnosis.Next
	}
	if unusable, ok := errors.AsType[*mysql.TableError](err); ok {
		return unusable.Command
	}
	return ""
}

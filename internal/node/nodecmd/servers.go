package nodecmd

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/quiescehq/quiesce/internal/backend/address"
	"github.com/quiescehq/quiesce/internal/backend/mysql"
	"github.com/quiescehq/quiesce/internal/node/config"
	"github.com/quiescehq/quiesce/internal/node/setup"
	"github.com/quiescehq/quiesce/internal/util/text"
)

const envRedisPassword = "QUIESCE_REDIS_PASSWORD"

// serverFlags has the flags with which init and dev are given a MySQL and a Redis.
type serverFlags struct {
	mysql, redis string
	triggers     bool
}

func (a *serverFlags) flags(flags *flag.FlagSet) {
	flags.StringVar(&a.mysql, "mysql", "", "`URL` of your database, such as mysql://root@127.0.0.1:3306/shop; without a password, you are prompted for it")
	flags.StringVar(&a.redis, "redis", "", "`URL` of your Redis, such as redis://:password@127.0.0.1:6379; see also $"+envRedisPassword)
	flags.BoolVar(&a.triggers, "triggers", false, "capture changes with triggers, even if the server has a binary log")
}

// parse reads the addresses that are given, and names the options that it ignores.
func (a *serverFlags) parse(getenv func(string) string, out io.Writer) (source address.MySQL, target address.Redis, err error) {
	if a.mysql != "" {
		if source, err = parseSource(a.mysql); err != nil {
			return source, target, err
		}
	}
	if a.redis != "" {
		if target, err = address.ParseRedis(a.redis, getenv(envRedisPassword)); err != nil {
			return source, target, usageError("--redis: %w", err)
		}
	}

	if len(source.Ignored) > 0 {
		step(out, "note", "%s", address.IgnoredNote("--mysql", source.Ignored))
	}
	if len(target.Ignored) > 0 {
		step(out, "note", "%s", address.IgnoredNote("--redis", target.Ignored))
	}

	for _, path := range []*string{&source.CA, &source.Cert, &source.Key, &target.CA, &target.Cert, &target.Key} {
		if absolute, err := filepath.Abs(*path); *path != "" && err == nil {
			*path = absolute // a node may be started anywhere
		}
	}
	return source, target, nil
}

// parseToStore is parse for a command that writes the addresses into a folder. It refuses a password that cannot be stored there.
func (a *serverFlags) parseToStore(getenv func(string) string, out io.Writer) (source address.MySQL, target address.Redis, err error) {
	if source, target, err = a.parse(getenv, out); err != nil {
		return source, target, err
	}
	if err := cmp.Or(setup.CheckPassword(target.Password), setup.CheckPassword(target.SentinelPassword)); err != nil {
		return source, target, usageError("--redis: %w", err)
	}
	return source, target, nil
}

func parseSource(url string) (address.MySQL, error) {
	source, err := mysql.ParseAddress(url)
	switch {
	case err != nil:
		return source, usageError("--mysql: %s", strings.TrimPrefix(err.Error(), mysql.ErrDSN.Error()+": "))
	case source.Database == "":
		return source, usageError("--mysql names no database; add that after the host, as in mysql://root@127.0.0.1:3306/shop")
	case source.User == "":
		return source, usageError("--mysql names no user; add that before the host, as in mysql://root@127.0.0.1:3306/shop")
	}
	return source, nil
}

// logInOnly logs in to those servers and says what it has found. It asks for the password of MySQL if one is needed.
func logInOnly(ctx context.Context, source address.MySQL, target address.Redis, out io.Writer) (*setup.Servers, error) {
	servers, err := setup.Look(ctx, source, target)
	if mysql.ErrorNumber(err) == mysql.ErrorWrongPassword && source.Password == "" {
		if password, noTerminal := address.AskSecret(out, "Password of "+source.User+" in MySQL: "); noTerminal == nil {
			source.Password = password
			servers, err = setup.Look(ctx, source, target)
		}
	}
	if failure := address.FailureOf(err); failure != nil {
		return nil, failure
	}
	if err != nil {
		return nil, err
	}

	if source.Database != "" {
		step(out, "mysql", "logged in to %s at %s; %s", servers.MySQLVersion, cmp.Or(source.Socket, source.Addr), tablesOf(servers))
	}
	if len(target.Addrs) > 0 {
		step(out, "redis", "logged in to %s at %s", servers.RedisVersion, strings.Join(target.Addrs, ","))
	}
	return servers, nil
}

// logIn is logInOnly for a new source, for which it also chooses the capture method.
func (a *serverFlags) logIn(ctx context.Context, source address.MySQL, target address.Redis, out io.Writer) (*setup.Servers, error) {
	servers, err := logInOnly(ctx, source, target, out)
	if err != nil {
		return nil, err
	}

	switch {
	case a.mysql == "":
	case a.triggers:
		step(out, "changes", "will be reported by triggers")
	case servers.WhyTriggers != "":
		a.triggers = true
		step(out, "changes", "will be reported by triggers, because %s; with log_bin and binlog_format=ROW no trigger is needed", servers.WhyTriggers)
	default:
		step(out, "changes", "will be read from the binary log, so your tables stay as they are")
	}
	return servers, nil
}

const tablesShown = 8

func tablesOf(s *setup.Servers) string {
	database, n := s.MySQL.Database, len(s.Tables)
	switch {
	case n == 0:
		return database + " has no table yet"
	case n == 1:
		return database + " has the table " + s.Tables[0]
	case n > tablesShown:
		return fmt.Sprintf("%s has the tables %s and %d more", database, strings.Join(s.Tables[:tablesShown], ", "), n-tablesShown)
	}
	return database + " has the tables " + strings.Join(s.Tables, ", ")
}

// firstCache returns the command that caches a first table.
func firstCache(s *setup.Servers, triggers bool) string {
	command := "quiesce cache add TABLE"
	if len(s.Tables) == 1 && !strings.HasPrefix(s.Tables[0], "-") {
		command = "quiesce cache add " + text.Shell(s.Tables[0])
	}
	if triggers {
		command += "   # asks for the URL of an account that may create triggers"
	}
	return command
}

// step prints one line of a report.
func step(out io.Writer, name, format string, args ...any) {
	fmt.Fprintf(out, "%-9s %s\n", name, strings.Map(printable, fmt.Sprintf(format, args...)))
}

// printable keeps the names of a user's tables from moving the terminal's cursor.
func printable(r rune) rune {
	if r < ' ' || (r >= 0x7f && r < 0xa0) {
		return '?'
	}
	return r
}

// printSQL prints statements so that they can be pasted into a client.
func printSQL(out io.Writer, statements []string) {
	fmt.Fprintf(out, "\n    %s;\n\n", strings.ReplaceAll(strings.Join(statements, ";\n"), "\n", "\n    "))
}

func usageError(format string, args ...any) error {
	return config.UsageError{Err: fmt.Errorf(format, args...)}
}

// failCommand prints the error of init or dev, which have no configuration to correct, and returns the exit code.
func failCommand(stderr io.Writer, command string, err error) int {
	fmt.Fprintf(stderr, "quiesce-node %s: %s\n", command, strings.ReplaceAll(err.Error(), "\n", "; "))
	if _, usage := errors.AsType[config.UsageError](err); usage {
		return exitUsage
	}
	return exitFailed
}

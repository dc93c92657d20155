package mysql

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/quiescehq/quiesce/internal/backend/address"
)

// ErrorWrongPassword is the server's number for a login with a wrong user name or password.
const ErrorWrongPassword = 1045

// ErrorPasswordPolicy is the server's number for a new password that its policy refuses.
const ErrorPasswordPolicy = 1819

// loginRefusals has the texts for the server's refusals of a connection. %s is the setting with the address.
var loginRefusals = map[uint16]string{
	ErrorWrongPassword: "MySQL refuses the user name or the password in %s; correct them there, or in the password file that it names. " +
		"If they are correct, check that the account may log in from this host, and that no anonymous account takes precedence",

	1044: "the account in %s may not use its database, or MySQL has no such database; check the name, or grant the account SELECT on it",
	1049: "MySQL has no database of the name in %s; check its spelling",
	1130: "MySQL allows no account to log in from this host; create the account in %s for this host",
	1524: "MySQL does not know the user in %s, or lacks its authentication plugin; check the user name",
	1698: "MySQL has no account of the name in %s for this host, or it logs in by the socket; use an account for this host that has a password",
	1820: "the password of the account in %s has expired; set a new one with ALTER USER",
	1862: "the password of the account in %s has expired; set a new one with ALTER USER",
	3118: "the account in %s is locked; unlock it with ALTER USER ... ACCOUNT UNLOCK",
	4151: "the account in %s is locked; unlock it with ALTER USER ... ACCOUNT UNLOCK",
	3955: "the account in %s is blocked after too many failed logins; correct the password, and run ALTER USER ... ACCOUNT UNLOCK",
	4150: "the account in %s is blocked after too many failed logins; correct the password, and run FLUSH PRIVILEGES",
	3159: "MySQL accepts only encrypted connections; add ssl-mode=REQUIRED to %s",
}

// explainer makes connections, and adds the cause to their errors.
type explainer struct {
	driver.Connector
	setting, where string
}

func (e explainer) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := e.Connector.Connect(ctx)
	if err == nil {
		return conn, nil
	}
	err = filtered(err)

	if caller, named := ctx.Value(databaseKey{}).(inDatabase); named {
		e.setting = caller.setting
	}
	text, lasting := address.ExplainNetwork(err, "MySQL", e.setting)
	switch refusal := loginRefusals[ErrorNumber(err)]; {
	case refusal != "":
		text, lasting = fmt.Sprintf(refusal, e.setting), true
	case errors.Is(err, mysql.ErrNoTLS):
		text, lasting = fmt.Sprintf("MySQL offers no TLS, which %s or a tls setting asks for; turn it on at the server, "+
			"or write ssl-mode=DISABLED in place of all that asks for it", e.setting), true
	case text == "" && strings.Contains(err.Error(), "tls: "): // the library has no type for these errors
		text = fmt.Sprintf("MySQL offers TLS, but the handshake fails; if the server or its proxy lacks TLS 1.2 or a modern cipher, "+
			"update it, or add ssl-mode=DISABLED to %s", e.setting)
	case text == "" && ctx.Err() == nil && isNoGreeting(err):
		text = fmt.Sprintf("the server at the address in %s does not answer as MySQL does; check the port, and whether MySQL hangs", e.setting)
	case text == "":
		return nil, err
	}
	return nil, &address.Failure{Text: text, Where: e.where, Lasting: lasting, Err: err}
}

func isNoGreeting(err error) bool {
	return errors.Is(err, mysql.ErrInvalidConn) || errors.Is(err, mysql.ErrPktSync) || errors.Is(err, mysql.ErrMalformPkt)
}

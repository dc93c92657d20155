package agent

import (
	"errors"
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/client"
)

// The agent's own codes in a line "error CODE TEXT". All other codes come from the cluster.
const (
	codeInvalid     = "invalid"
	codeUnsupported = "unsupported"
	codeUnavailable = "unavailable"
	codeTooMany     = "too_many_connections"
	codeNotReading  = "not_reading"
)

var (
	// errClosed means that the program has closed the connection, so there is nobody to tell.
	errClosed     = errors.New("the program closed the connection")
	errStopping   = errors.New("the agent is stopping")
	errPeerExited = errors.New("the process that opened the connection has exited")
)

// refusal is an error with a code for the program.
type refusal struct{ code, text string }

func (r *refusal) Error() string { return r.text }

func invalid(format string, args ...any) error {
	return &refusal{codeInvalid, fmt.Sprintf(format, args...)}
}

// errorLine returns the line that reports an error to the program.
func errorLine(err error) string {
	if own, ok := errors.AsType[*refusal](err); ok {
		return "error " + own.code + " " + own.text
	}
	if refused := clusterRefusal(err); refused != nil {
		return "error " + string(refused.Code) + " " + refused.Detail
	}
	return "error " + codeUnavailable + " " + sentence(err)
}

// clusterRefusal returns the cluster's final answer, or nil if the error means that there was none.
func clusterRefusal(err error) *client.Error {
	var refused *client.Error
	if unanswered(err) || !errors.As(err, &refused) || refused.Code == "" {
		return nil
	}
	return refused
}

func unanswered(err error) bool {
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrOutcomeUnknown)
}

// sentence returns the text of an error without the prefixes of the SDK.
func sentence(err error) string { return strings.ReplaceAll(err.Error(), "client: ", "") }

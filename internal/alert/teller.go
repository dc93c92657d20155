package alert

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/internal/util/pause"
)

// HeaderSignature carries the HMAC-SHA256 of the body under the hook's secret, as sha256=HEX.
const HeaderSignature = "Quiesce-Signature"

// teller sends notices to one hook. It has no queue: it always compares the newest conditions with what the hook has
// received.
type teller struct {
	task *Task
	hook Hook
	look chan map[subject]Notice // holds the newest conditions
	told map[subject]telling
	said bool // the log already says that the hook does not answer

	retryAfter time.Duration // what the hook has asked for in its last response
}

// telling is what a hook has received about a condition.
type telling struct {
	Notice
	at     time.Time
	causes []string // of its incidents so far
}

// causesMax limits the notices for a condition whose cause keeps changing.
const causesMax = 4

// lacksCauseOf reports whether a notice names a cause that the hook should hear at once. The first error of an incident is often
// only a closed connection. Each cause counts once, because two errors may alternate.
func (t telling) lacksCauseOf(n Notice) bool {
	return n.Incident != nil && len(t.causes) < causesMax && !slices.Contains(t.causes, n.Incident.Cause)
}

// with returns the telling after a further notice.
func (t telling) with(n Notice) telling {
	if t.lacksCauseOf(n) {
		t.causes = append(t.causes, n.Incident.Cause)
	}
	t.Notice = n
	t.at = time.Now()
	return t
}

func newTeller(t *Task, h Hook) *teller {
	return &teller{task: t, hook: h, look: make(chan map[subject]Notice, 1), told: map[subject]telling{}}
}

// hear stores the newest conditions, in place of older ones that were not handled yet. Only one goroutine calls it.
func (t *teller) hear(now map[subject]Notice) {
	select {
	case <-t.look:
	default:
	}
	t.look <- now
}

func (t *teller) run(ctx context.Context) {
	wait := t.task.cfg.RetryMin
	for {
		select {
		case now := <-t.look:
			if t.tell(ctx, t.news(now)) {
				wait = t.task.cfg.RetryMin
				continue
			}
		case <-ctx.Done():
			return
		}
		if pause.For(ctx, max(rand.N(wait)+wait/2, t.retryAfter)) != nil {
			return
		}
		wait = min(2*wait, t.task.cfg.RetryMax)
	}
}

// news returns the notices that the hook has not received yet.
func (t *teller) news(now map[subject]Notice) []Notice {
	if t.hook.Format == FormatSlack {
		now = t.byCause(now)
	}

	var out []Notice
	for s, n := range now {
		had, known := t.told[s]
		switch {
		case !t.hook.wants(s.kind) || t.isTooBrief(n):
			delete(now, s)
		case !known || grew(had.Notice, n) && time.Since(had.at) >= t.task.cfg.Repeat:
			out = append(out, n)
		case had.lacksCauseOf(n):
			out = append(out, n)
		case t.hook.Format == FormatAlertmanager && time.Since(had.at) >= t.task.cfg.Repeat/renewals:
			out = append(out, n)
		}
	}
	for s, had := range t.told {
		if _, holds := now[s]; !holds {
			over := had.Notice
			over.State = Resolved
			out = append(out, over)
		}
	}
	return out
}

// isTooBrief reports whether a condition has not yet lasted for the hook's lag.
func (t *teller) isTooBrief(n Notice) bool {
	return (n.Kind == Lag || n.Kind == Cache) && n.LagMs < uint64(t.hook.lag().Milliseconds())
}

// tell sends notices, and returns false after the first failure. The remaining ones wait for the next check.
func (t *teller) tell(ctx context.Context, news []Notice) bool {
	for _, n := range news {
		n.Cluster, n.Node, n.At = t.task.log.ClusterID(), t.task.node, time.Now().UTC()
		if err := t.post(ctx, n); err != nil {
			if !t.said && ctx.Err() == nil {
				t.said = true
				t.task.logger.Warn("could not deliver to a webhook, retrying", "hook", t.hook.String(), "kind", n.Kind, "mapping", n.Mapping, "reason", err)
			}
			return false
		}
		t.said = false
		if s := n.subject(); n.State == Resolved {
			delete(t.told, s)
		} else {
			t.told[s] = t.told[s].with(n)
		}

		if t.hook.Format == FormatSlack && pause.For(ctx, slackEvery) != nil {
			return false
		}
	}
	return true
}

// post sends one notice. Its errors contain no part of the address.
func (t *teller) post(ctx context.Context, n Notice) error {
	t.retryAfter = 0
	body, err := json.Marshal(t.hook.body(n, t.task.cfg.Repeat))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, t.task.cfg.AnswerTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, t.hook.URL, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("%w: address", ErrConfig)
	}
	request.Header.Set("Content-Type", "application/json")
	if t.hook.Secret != "" {
		mac := hmac.New(sha256.New, []byte(t.hook.Secret))
		mac.Write(body)
		request.Header.Set(HeaderSignature, "sha256="+hex.EncodeToString(mac.Sum(nil)))
	}
	answer, err := t.task.client.Do(request)
	if err != nil {
		return fmt.Errorf("%w: %s", errUnheard, kindOfFailure(err))
	}
	defer answer.Body.Close()
	_, _ = io.CopyN(io.Discard, answer.Body, noticeMax) // so that the connection can be reused
	if answer.StatusCode/100 != 2 {
		t.retryAfter = retryAfter(answer.Header.Get("Retry-After"))
		return fmt.Errorf("%w: status %d", errUnheard, answer.StatusCode)
	}
	return nil
}

// retryAfter reads the header of that name, which has seconds or a date. A wrong value must not silence a hook for good.
func retryAfter(header string) time.Duration {
	wait, _ := time.ParseDuration(header + "s")
	if at, err := http.ParseTime(header); err == nil {
		wait = time.Until(at)
	}
	return min(wait, 5*time.Minute)
}

// kindOfFailure describes an error of a request without its address, whose path may be a secret.
func kindOfFailure(err error) string {
	var (
		name        *net.DNSError
		certificate *tls.CertificateVerificationError
		system      syscall.Errno
	)
	switch {
	case errors.As(err, &name):
		return "cannot look up the host"
	case errors.Is(err, context.DeadlineExceeded):
		return "timed out"
	case errors.As(err, &certificate):
		return "TLS: its certificate is not trusted, has expired, or is for another host"
	case errors.Is(err, http.ErrSchemeMismatch), errors.As(err, new(tls.RecordHeaderError)):
		return "it does not speak TLS: use http://"
	case errors.As(err, &system):
		return system.Error()
	}
	return "the connection failed"
}

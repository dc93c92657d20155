package client

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
)

// Admit admits a request to the class, or refuses it with 503. It is for [Class.Handler] and for adapters of web
// frameworks. If it returns true, serve the returned request, and in a defer call the function with the status of the
// answer, or 0 if the handler panicked. If it returns false, the refusal has been written.
//
// The breaker counts a status from 500 up, a panic and a passed deadline as failures. It does not count a request whose
// client left, that a drain ended, or that got a 5xx because another class refused a call.
func (c *Class) Admit(w http.ResponseWriter, r *http.Request) (*http.Request, func(status int), bool) {
	t, err := c.begin(r.Context())
	if err != nil {
		turnedAwayFor(err).write(w)
		return nil, nil, false
	}
	v := visitOf(t.ctx)
	if v != nil {
		v.class.Store(c)
	}
	return r.WithContext(t.ctx), func(status int) { t.end(judgeStatus(status, v)) }, true
}

// CheckContext is for adapters of frameworks whose handlers get a context of the framework's own. Call it with that one
// after Admit. If it lacks the deadline, the instance logs the remedy, once.
func (c *Class) CheckContext(ctx context.Context, remedy string) {
	if _, limited := ctx.Deadline(); limited {
		return
	}
	c.unseen.Do(func() {
		c.log.Warn(fmt.Sprintf("the deadline of a class does not reach code that gets the %T as its context: %s", ctx, remedy), "class", c.name)
	})
}

func judgeStatus(status int, v *visit) error {
	switch {
	case status == 0:
		return errPanic
	case status < http.StatusInternalServerError:
		return nil
	case v != nil && v.refused.Load():
		return ErrNotCounted
	}
	return fmt.Errorf("status %d", status)
}

// Handler applies the class to next. Use it inside [App.Handler], so that logs name a late request by its route.
func (c *Class) Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		admitted, done, ok := c.Admit(w, r)
		if !ok {
			return
		}
		status := 0
		defer func() { done(status) }()
		if c.breaker == nil { // nobody needs the status
			next.ServeHTTP(w, admitted)
			status = http.StatusOK
			return
		}
		watched, seen := watchStatus(w, nil)
		next.ServeHTTP(watched, admitted)
		status = cmp.Or(seen.Status(), http.StatusOK)
	})
}

package harness

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Patience is how long a test waits for something that must happen. A correct run hardly waits, even on a busy machine.
const Patience = time.Minute

// A wait pauses for one of these times after its first question, and for up to ten times as long later.
const (
	pauseAfterRequest   = 10 * time.Millisecond
	pauseAfterCondition = time.Millisecond
)

// Eventually calls ask until it returns no error. After the time within, the test fails with the last error. Use it for
// questions that cost a request or a process.
func Eventually(t T, within time.Duration, what string, ask func() error) {
	t.Helper()
	if err := poll(Context(t), within, pauseAfterRequest, ask); err != nil {
		t.Fatalf("waiting for %s: %v", what, err)
	}
}

// Until waits until a condition holds, and fails the test after [Patience]. It asks more often than [Eventually].
func Until(t T, what string, holds func() bool) {
	t.Helper()
	UntilExplained(t, what, func() (bool, string) { return holds(), "it has not happened" })
}

// UntilExplained is [Until] for a condition that also describes what it has found, for the message of a failure.
func UntilExplained(t T, what string, holds func() (ok bool, found string)) {
	t.Helper()
	if err := poll(Context(t), Patience, pauseAfterCondition, func() error { return errorUnless(holds()) }); err != nil {
		t.Fatalf("waiting for %s: %v", what, err)
	}
	// In a bubble of testing/synctest, this lets the goroutine that made the condition true run until it waits again.
	<-time.After(time.Nanosecond)
}

// Poll waits until a condition holds, and returns an error after the time within. Any goroutine may call it.
func Poll(within time.Duration, what string, holds func() bool) error {
	return poll(context.Background(), within, 2*pauseAfterCondition, func() error { return errorUnless(holds(), what) })
}

func poll(ctx context.Context, within, firstPause time.Duration, ask func() error) error {
	ctx, cancel := withLimit(ctx, within)
	defer cancel()
	for pause := firstPause; ; pause = min(10*firstPause, pause*3/2) {
		asked := time.Now()
		err := ask()
		if err == nil {
			return nil
		}
		rest := min(3*time.Since(asked), 30*firstPause) // costly questions must not take the processors from what they wait for
		select {
		case <-time.After(max(pause, rest)):
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", context.Cause(ctx), err)
		}
	}
}

func errorUnless(ok bool, text string) error {
	if ok {
		return nil
	}
	return errors.New(text)
}

// Context returns a context for work that a cleanup may do too. In a program it ends with the program's context. In a test
// it does not end, because the test's context has ended when the cleanups run.
func Context(t T) context.Context {
	ctx := t.Context()
	if ctx.Value(programKey{}) == nil {
		return context.WithoutCancel(ctx)
	}
	return ctx
}

// Within returns a [Context] with a time limit.
func Within(t T, limit time.Duration) (context.Context, context.CancelFunc) {
	return withLimit(Context(t), limit)
}

func withLimit(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, limit, fmt.Errorf("not within %s", limit))
}

package address

import (
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/term"
)

// AskSecret reads a password, or an address with one, from the terminal without echoing it. It returns an error if standard input is no
// terminal.
func AskSecret(out io.Writer, question string) (string, error) {
	terminal := int(os.Stdin.Fd())
	before, err := term.GetState(terminal)
	if err != nil {
		return "", err
	}
	stop := onInterrupt(func() {
		_ = term.Restore(terminal, before) // the program ends anyway
		fmt.Fprintln(out)
	})
	defer stop()
	fmt.Fprint(out, question)
	secret, err := term.ReadPassword(terminal)
	fmt.Fprintln(out)
	return string(secret), err
}

// onInterrupt calls f and exits at Ctrl-C, until stop is called. The terminal would otherwise stay without its echo.
func onInterrupt(f func()) (stop func()) {
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, syscall.SIGINT)
	go func() {
		if _, interrupted := <-interrupts; interrupted {
			f()
			os.Exit(128 + int(syscall.SIGINT))
		}
	}()
	return func() {
		signal.Stop(interrupts)
		close(interrupts)
	}
}

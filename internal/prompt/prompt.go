// Package prompt asks the person at the terminal for a secret, and reads the terminal's settings.
package prompt

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Secret reads a line from the terminal without echoing it. It returns an error if standard input is no terminal.
func Secret(out io.Writer, question string) (string, error) {
	fd := int(os.Stdin.Fd())
	before, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return "", err
	}
	silent := *before
	silent.Lflag &^= unix.ECHO
	if err := unix.IoctlSetTermios(fd, setTermios, &silent); err != nil {
		return "", err
	}
	restore := func() {
		_ = unix.IoctlSetTermios(fd, setTermios, before)
		fmt.Fprintln(out)
	}
	defer restore()
	defer onInterrupt(restore)()
	fmt.Fprint(out, question)
	line, err := bufio.NewReader(os.Stdin).ReadString('\n')
	return strings.TrimRight(line, "\r\n"), err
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

// StopsWriters reports whether the terminal answers a log line from the background with SIGTTOU. If that were caught,
// the write would be repeated for ever.
func StopsWriters() bool {
	mode, err := unix.IoctlGetTermios(syscall.Stderr, getTermios)
	return err == nil && mode.Lflag&unix.TOSTOP != 0
}

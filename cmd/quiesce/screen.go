package main

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

// Smallest and largest size of the display, regardless of what the terminal reports.
const (
	widthMin, widthMax   = 20, 400
	heightMin, heightMax = 4, 200
)

// screen is a display in the last lines of a terminal, which is updated in place. One goroutine uses it at a time.
type screen struct {
	out   io.Writer
	size  func() (width, height int)
	drawn int // lines
	last  []string
}

func isTerminal(stream io.Writer) bool {
	file, isFile := stream.(*os.File)
	if !isFile {
		return false
	}
	_, err := unix.IoctlGetWinsize(int(file.Fd()), unix.TIOCGWINSZ)
	return err == nil
}

// newScreen returns nil if the output does not go to a terminal that can be drawn on.
func newScreen(out io.Writer, terminal string) *screen {
	if !isTerminal(out) || terminal == "dumb" {
		return nil
	}
	fd := int(out.(*os.File).Fd())
	return &screen{out: out, size: func() (int, int) {
		size, err := unix.IoctlGetWinsize(fd, unix.TIOCGWINSZ)
		if err != nil || size.Col == 0 || size.Row == 0 {
			return 80, 24
		}
		return int(size.Col), int(size.Row)
	}}
}

// room returns the available columns and lines.
func (s *screen) room() (width, height int) {
	width, height = s.size()
	// The last column stays free, because terminals differ in what they do after a character there. So does the line of
	// the cursor.
	return min(max(width, widthMin), widthMax) - 1, min(max(height, heightMin), heightMax) - 1
}

// draw replaces the lines that were drawn before. It truncates what does not fit.
func (s *screen) draw(lines []string) error {
	s.last = lines
	return s.redraw("")
}

// above prints text that stays, and draws the lines again below it.
func (s *screen) above(text string) {
	_ = s.redraw(text) // if the terminal is gone, that is not our error
}

// redraw writes everything at once, so that nothing flickers.
func (s *screen) redraw(text string) error {
	var b strings.Builder
	if s.drawn > 0 {
		fmt.Fprintf(&b, "\x1b[%dA", s.drawn)
	}
	b.WriteString("\r\x1b[J" + text)
	width, height := s.room()
	lines := s.last[:min(len(s.last), height)]
	for _, line := range lines {
		b.WriteString(cut(line, width) + "\n")
	}
	s.drawn = len(lines)
	_, err := io.WriteString(s.out, b.String())
	return err
}

// cut shortens a line to the given number of characters.
func cut(line string, width int) string {
	if utf8.RuneCountInString(line) <= width {
		return line
	}
	return string([]rune(line)[:width-1]) + "…"
}

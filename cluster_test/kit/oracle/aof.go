package oracle

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Step is a write after which the token of a guard was lower: an older value was written after a newer one.
type Step struct {
	Guard    string
	From, To uint64
}

// Order describes the writes to guards in an append-only file.
type Order struct {
	Writes    int // tokens that were written to guards
	Backwards []Step
}

var errFormat = errors.New("oracle: not an append-only file")

const (
	argumentsMax = 1 << 20
	argumentMax  = 64 << 20
)

// ReadAOF reads the incremental files of a folder in their order, and checks every token that was written to a guard
// with the prefix. A token must never be lower than the one before, even if the guard has expired in between. The
// functions in others get every command.
func ReadAOF(folder, guardPrefix string, others ...func(command []string)) (Order, error) {
	var order Order
	last := map[string]uint64{}
	err := scan(folder, func(command []string) {
		order.take(last, command, guardPrefix)
		for _, see := range others {
			see(command)
		}
	})
	return order, err
}

// take checks one command.
func (o *Order) take(last map[string]uint64, command []string, guardPrefix string) {
	if len(command) < 4 || !strings.EqualFold(command[0], "HSET") || !strings.HasPrefix(command[1], guardPrefix) {
		return
	}
	for i := 2; i+1 < len(command); i += 2 {
		token, err := strconv.ParseUint(command[i+1], 10, 64)
		if command[i] != "t" || err != nil {
			continue
		}
		o.Writes++
		if had := last[command[1]]; token < had {
			o.Backwards = append(o.Backwards, Step{command[1], had, token})
		}
		last[command[1]] = token
	}
}

func scan(folder string, take func(command []string)) error {
	files, err := filepath.Glob(filepath.Join(folder, "*.incr.aof"))
	if err != nil || len(files) == 0 {
		return fmt.Errorf("%w: %s has no incremental file", errFormat, folder)
	}
	slices.SortFunc(files, func(a, b string) int { return sequence(a) - sequence(b) })
	for _, file := range files {
		if err := readFile(file, take); err != nil {
			return fmt.Errorf("%s: %w", filepath.Base(file), err)
		}
	}
	return nil
}

// sequence returns the number in a file name, such as 3 in appendonly.aof.3.incr.aof.
func sequence(file string) int {
	parts := strings.Split(filepath.Base(file), ".")
	n, _ := strconv.Atoi(parts[max(len(parts)-3, 0)])
	return n
}

// readFile reads the commands of a file. It ignores an incomplete command at the end, which a killed server may leave.
func readFile(path string, take func(command []string)) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	in := bufio.NewReaderSize(f, 1<<20)
	for {
		command, err := readCommand(in)
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return nil
		case err != nil:
			return err
		}
		take(command)
	}
}

func readCommand(in *bufio.Reader) ([]string, error) {
	line, err := in.ReadString('\n')
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(line, "#") { // an annotation with the time
		return nil, nil
	}
	count, err := number(line, '*', argumentsMax)
	if err != nil {
		return nil, err
	}
	command := make([]string, count)
	for i := range command {
		if line, err = in.ReadString('\n'); err != nil {
			return nil, err
		}
		size, err := number(line, '$', argumentMax)
		if err != nil {
			return nil, err
		}
		text := make([]byte, size+2)
		if _, err := io.ReadFull(in, text); err != nil {
			return nil, err
		}
		command[i] = string(text[:size])
	}
	return command, nil
}

func number(line string, kind byte, limit int) (int, error) {
	text := strings.TrimRight(line, "\r\n")
	if len(text) < 2 || text[0] != kind {
		return 0, fmt.Errorf("%w: %.20q", errFormat, line)
	}
	n, err := strconv.Atoi(text[1:])
	if err != nil || n < 0 || n > limit {
		return 0, fmt.Errorf("%w: %.20q", errFormat, line)
	}
	return n, nil
}

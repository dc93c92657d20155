package guard

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// envBecome makes Main replace its process by the command that the variable describes.
const envBecome = "QUIESCE_GUARD_BECOME"

// pidVariables name the process for which a service manager means its sockets and its watchdog. Any other process
// ignores them.
var pidVariables = []string{"LISTEN_PID", "WATCHDOG_PID"}

// words is a list of strings that JSON passes on byte for byte, also if they are not UTF-8.
type words [][]byte

func wordsOf(list ...string) (w words) {
	for _, s := range list {
		w = append(w, []byte(s))
	}
	return w
}

func (w words) strings() (list []string) {
	for _, b := range w {
		list = append(list, string(b))
	}
	return list
}

// program has the arguments of execve(2).
type program struct {
	Path []byte `json:"path"`
	Argv words  `json:"argv"`
	Env  words  `json:"env,omitempty"`
	// Own has the variables whose value must be the command's process id.
	Own []string `json:"own,omitempty"`
}

// programOf returns the program of a command that takes the place of this process.
func programOf(s Spec) *program {
	env := lastOfEach(s.Env)
	p := &program{Path: []byte(s.Path), Argv: wordsOf(s.Argv...), Env: wordsOf(env...)}
	for _, name := range pidVariables {
		if slices.Contains(env, name+"="+strconv.Itoa(os.Getpid())) {
			p.Own = append(p.Own, name)
		}
	}
	return p
}

// lastOfEach keeps the last value of each variable. Programs differ in which of two they read.
func lastOfEach(env []string) (out []string) {
	seen := map[string]bool{}
	for _, v := range slices.Backward(env) {
		if name, _, _ := strings.Cut(v, "="); !seen[name] {
			seen[name], out = true, append(out, v)
		}
	}
	slices.Reverse(out)
	return out
}

// start starts the command. Go runs no code between fork and exec, so a command that must find its process id in the
// environment begins as this program: see become.
func (p program) start(attributes *syscall.SysProcAttr) (pid int, err error) {
	how := &syscall.ProcAttr{Env: p.Env.strings(), Files: []uintptr{0, 1, 2}, Sys: attributes}
	if len(p.Own) > 0 {
		p.Env = nil
		text, err := json.Marshal(p)
		if err != nil {
			return 0, err
		}
		how.Env = append(how.Env, envBecome+"="+string(text))
		return syscall.ForkExec(pathOf(os.Args[0]), os.Args, how)
	}
	err = p.execute(func(path string, argv []string) error {
		pid, err = syscall.ForkExec(path, argv, how)
		return err
	})
	return pid, err
}

// become replaces this process by a command. It returns the exit code if that fails.
func become(text string) int {
	var p program
	err := errors.Join(json.Unmarshal([]byte(text), &p), os.Unsetenv(envBecome), dieWithParent())
	for _, name := range p.Own {
		err = errors.Join(err, os.Setenv(name, strconv.Itoa(os.Getpid())))
	}
	if err == nil {
		err = p.execute(func(path string, argv []string) error { return syscall.Exec(path, argv, os.Environ()) })
	}
	fmt.Fprintf(os.Stderr, "quiesce: %s: %v\n", p.Path, err)
	return codeOf(err)
}

// execute runs the program by a function. A script without #! is run by /bin/sh, as shells do it.
func (p program) execute(by func(path string, argv []string) error) error {
	path, argv := string(p.Path), p.Argv.strings()
	err := by(path, argv)
	if errors.Is(err, syscall.ENOEXEC) && isText(path) {
		return by("/bin/sh", append([]string{"sh", "--", path}, argv[1:]...))
	}
	return err
}

// isText distinguishes a script from a program for another machine, by its first line.
func isText(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	var head [128]byte
	n, _ := file.Read(head[:]) // an empty file is a script
	line, _, _ := bytes.Cut(head[:n], []byte("\n"))
	return bytes.IndexByte(line, 0) < 0
}

// codeOf returns the exit code of a command that could not be started.
func codeOf(err error) int {
	if errors.Is(err, os.ErrNotExist) {
		return CodeNotFound
	}
	return CodeCannotRun
}

// pathOf finds a program in PATH. If it is not there, starting it reports that.
func pathOf(name string) string {
	if path, err := exec.LookPath(name); err == nil {
		return path
	}
	return name
}

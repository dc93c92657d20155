package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/quiescehq/quiesce/cluster_test/run/schedule"
)

// keepCommand is the first argument with which go test calls this program in place of a test binary.
const keepCommand = "keep"

// binary identifies the test binary of a package.
type binary struct {
	module, folder string
	race           bool
}

// build links the binaries of the jobs.
//
// go test does the work, and hands each binary to keep instead of running it. Unlike go test -c, that accepts packages with
// the same name, and translates the user's flags into those of the binary.
func (r *run) build(ctx context.Context, jobs []job) error {
	var groups []binary
	folders := map[binary][]string{}
	for _, j := range jobs {
		group := binary{module: j.module, race: j.race}
		if !slices.Contains(groups, group) {
			groups = append(groups, group)
		}
		if folder := filepath.Join(r.root, j.folder); !slices.Contains(folders[group], folder) {
			folders[group] = append(folders[group], folder)
		}
	}

	for _, group := range groups {
		if err := r.buildGroup(ctx, group, folders[group]); err != nil {
			return err
		}
	}

	// With an empty build cache, go tool test2json would compile the standard library again with its own flags, in each job at once.
	if printed, err := schedule.Command(ctx, "go", "build", "-o", r.converter(), "cmd/test2json").CombinedOutput(); err != nil {
		return fmt.Errorf("test2json does not build: %w\n%s", err, printed)
	}
	return nil
}

// converter returns the path of the program that turns the output of a test binary into events.
func (r *run) converter() string { return filepath.Join(r.scratch, "test2json") }

func (r *run) buildGroup(ctx context.Context, group binary, folders []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	race := fmt.Sprint("-race=", group.race)
	fmt.Fprintf(r.out, "building the tests of %s with %s\n", filepath.Join(group.module, "go.mod"), race)

	// scripts/lint.sh vets the code. With -race, go vet would analyze every dependency a second time.
	keeper := fmt.Sprintf("'%s' %s '%s'", self, keepCommand, r.binaries(group.race))
	arguments := []string{"test", race, "-vet=off", "-count=1", "-shuffle=on", "-timeout=2h", "-exec", keeper}
	command := schedule.Command(ctx, "go", slices.Concat(arguments, folders, r.flags)...)
	command.Dir = group.module
	command.Env = append(command.Environ(), r.workspace(group), "GOGC=400") // the compiler and the linker trade memory for time

	if printed, err := command.CombinedOutput(); err != nil {
		return fmt.Errorf("the tests do not build: %w\n%s", err, printed)
	}
	return nil
}

// workspace returns the setting of GOWORK. A module other than the main one is tested with the versions in its own go.mod.
func (r *run) workspace(b binary) string {
	if b.module == "." {
		return "GOWORK=" + os.Getenv("GOWORK")
	}
	return "GOWORK=off"
}

func (r *run) binaries(race bool) string { return filepath.Join(r.scratch, fmt.Sprint("race-", race)) }

// keptPath returns where the binary of the package in an absolute folder is kept.
func keptPath(binaries, folder string) string {
	return filepath.Join(binaries, folder, filepath.Base(folder)+".test")
}

// keep saves a test binary and its arguments. go test calls it in the folder of the package.
func keep(binaries, built string, arguments []string) error {
	folder, err := os.Getwd()
	if err != nil {
		return err
	}
	kept := keptPath(binaries, folder)
	if err := os.MkdirAll(filepath.Dir(kept), 0o755); err != nil {
		return err
	}

	encoded, err := json.Marshal(arguments)
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(kept+".json", encoded, 0o600), copyBinary(built, kept))
}

func copyBinary(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()

	target, err := os.OpenFile(to, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Close())
}

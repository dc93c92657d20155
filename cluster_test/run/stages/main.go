package main

import (
	"cmp"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

const modulePath = "github.com/quiescehq/quiesce/"

var (
	//go:embed both-databases.txt
	onBothDatabases string

	//go:embed all-servers.txt
	onAllServers string

	//go:embed weights.txt
	recordedWeights string
)

var (
	packageArgument = regexp.MustCompile(`^\./|/\.\.\.$|^github\.com/`)
	runFlag         = regexp.MustCompile(`^--?(test\.)?run(=|$)`)
)

func main() {
	var err error
	if len(os.Args) > 3 && os.Args[1] == keepCommand {
		err = keep(os.Args[2], os.Args[3], os.Args[4:])
	} else {
		err = runTests()
	}
	if err == nil {
		return
	}

	if !errors.Is(err, errTestsFailed) {
		fmt.Fprintln(os.Stderr, err)
	}
	os.Exit(1)
}

func runTests() error {
	r := &run{out: os.Stdout, weights: parseWeights(recordedWeights)}
	flag.StringVar(&r.mode, "mode", modeFull, "quick, full, extras or stores")
	flag.BoolVar(&r.race, "race", false, "use the race detector")
	flag.StringVar(&r.scratch, "scratch", "", "the folder of the run, with a pair of servers in each folder below servers/")
	flag.StringVar(&r.results, "results", "", "the folder for the results")
	flag.Parse()
	if err := r.prepare(flag.Args()); err != nil {
		return err
	}

	tests, err := findTests(os.DirFS(r.root))
	if err != nil {
		return err
	}

	if r.mode == modeQuick {
		var idle []test
		tests, idle = splitByQuickTests(tests)
		if err := printSkipped(r.out, idle); err != nil {
			return err
		}
	}

	// The longest jobs start first, so that none of them runs alone at the end.
	jobs := r.plan(tests)
	slices.SortStableFunc(jobs, func(a, b job) int { return cmp.Compare(r.weights[b.folder].seconds, r.weights[a.folder].seconds) })

	ctx, stop := harness.Interrupted()
	defer stop()
	err = r.all(ctx, jobs)
	hasEnded := err == nil || errors.Is(err, errTestsFailed)
	if !hasEnded || r.mode == modeQuick {
		return err
	}
	return cmp.Or(r.saveWeights(jobs), err)
}

// prepare completes the request from the servers that run, and from the arguments for go test.
func (r *run) prepare(arguments []string) (err error) {
	if r.root, err = os.Getwd(); err != nil {
		return err
	}

	pairs, _ := os.ReadDir(filepath.Join(r.scratch, "servers"))
	if len(pairs) == 0 {
		return errors.New("there are no servers; start this command with scripts/test.sh --full")
	}
	for _, pair := range pairs {
		r.pairs = append(r.pairs, pair.Name())
	}

	var packages []string
	for _, argument := range arguments {
		if packageArgument.MatchString(argument) && !strings.HasPrefix(argument, "-") {
			packages = append(packages, argument)
		} else {
			r.flags = append(r.flags, argument)
		}
	}
	r.namesTests = slices.ContainsFunc(r.flags, runFlag.MatchString)

	r.repeated = parsePatterns(onBothDatabases + onAllServers)
	if r.mode == modeFull && len(packages) == 0 {
		r.repeated = parsePatterns(onBothDatabases)
	}

	r.folders, err = foldersOf(packages)
	return err
}

func foldersOf(packages []string) ([]string, error) {
	if len(packages) == 0 {
		return nil, nil
	}

	list := exec.Command("go", append([]string{"list"}, packages...)...)
	list.Stderr = os.Stderr
	paths, err := list.Output()
	if err != nil || len(paths) == 0 {
		return nil, fmt.Errorf("cannot find the packages %s", strings.Join(packages, " "))
	}
	return strings.Fields(strings.ReplaceAll(string(paths), modulePath, "")), nil
}

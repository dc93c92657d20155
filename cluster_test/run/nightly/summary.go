package main

import (
	"encoding/json"
	"fmt"
	"io"
	"math"
	"text/tabwriter"

	"github.com/quiescehq/quiesce/cluster_test/run/schedule"
)

// summary is the last line of the output. It counts suites.
type summary struct {
	Passed  int               `json:"passed"`
	Failed  int               `json:"failed"`
	NotRun  int               `json:"not_run"`
	Minutes float64           `json:"minutes"`
	Missing map[string]string `json:"missing,omitempty"` // what each suite lacks that was not run
}

// report prints the table and the last line.
func report(out io.Writer, r *schedule.Record, all []suite) (summary, error) {
	total := summary{Minutes: math.Round(r.Took.Minutes()*10) / 10, Missing: map[string]string{}}
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nSUITE\tRESULT\tMINUTES\tLAST LINE")
	for _, s := range all {
		result := r.Results[s.name]
		switch result.Verdict {
		case schedule.Passed:
			total.Passed++
		case schedule.NotRun:
			total.NotRun++
			total.Missing[s.name] = result.Says
		default:
			total.Failed++
		}
		fmt.Fprintf(table, "%s\t%s\t%.1f\t%.200s\n", s.name, result.Verdict, result.Took.Minutes(), result.Says)
	}
	if err := table.Flush(); err != nil {
		return total, err
	}
	return total, json.NewEncoder(out).Encode(total)
}

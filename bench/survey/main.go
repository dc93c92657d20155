package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/quiescehq/quiesce/bench/command"
	"github.com/quiescehq/quiesce/bench/figure"
	"github.com/quiescehq/quiesce/bench/stores"
	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
	"github.com/quiescehq/quiesce/internal/backend/rediscache"
	staleness "github.com/quiescehq/quiesce/internal/cache/survey"
)

const (
	partSample = "sample"
	partAll    = "all"

	tables     = 100
	staleEvery = 100
)

var goals = []figure.Goal{{Figure: "sample_s", Limit: 60, AtMost: true}, {Figure: "sample_mb", Limit: 200, AtMost: true}}

type options struct {
	command.Options
	rows int
}

type bench struct {
	options
	*command.Report
	servers *stores.Pair
	program string
}

func main() { command.Program[options]{Name: "survey", Parse: parse, Measure: measure}.Main() }

func parse(args []string, out io.Writer) (o options, err error) {
	flags := o.Flags("survey", []string{partSample, partAll}, "nothing, because this benchmark starts no node", out)
	flags.IntVar(&o.rows, "rows", 5_000, "rows of each table, each with two keys")
	if err = o.Parse(flags, args); err == nil && o.rows < staleEvery {
		err = errors.New("-rows must be at least 100")
	}
	return o, err
}

func measure(ctx context.Context, o options, stdout, stderr io.Writer) error {
	b := &bench{options: o, Report: command.NewReport(&o.Options, stderr)}
	return b.Measure(ctx, "survey", goals, stdout, func(t harness.T) {
		b.program = harness.Build(t, "", "cmd/quiesce")
		b.servers = stores.Start(t)
		b.Say("filling %d tables", tables)
		for table := range tables {
			if err := b.fill(t.Context(), table); err != nil {
				t.Fatal(err)
			}
		}
		for _, part := range []string{partSample, partAll} {
			b.Part(t, part, func(t harness.T) error { return b.survey(t.Context(), part) })
		}
	})
}

func (b *bench) fill(ctx context.Context, number int) error {
	table := fmt.Sprintf("item_%02d", number)
	var rows []string
	var pairs []any
	for id := 1; id <= b.rows; id++ {
		rows = append(rows, fmt.Sprintf("(%d, 'sku-%[1]d', 'The article with the number %[1]d', 19.99, '2026-01-02 10:00:00')", id))
		value := fmt.Sprintf(`{"Id":%d,"Sku":"sku-%[1]d","Name":"The article with the number %[1]d","Price":19.99,`+
			`"CreatedAt":"2026-01-02T10:00:00+08:00"}`, id)
		pairs = append(pairs, fmt.Sprintf("cache:shop:item%02d:id:%d", number, id), value, fmt.Sprintf("cache:shop:item%02d:sku:sku-%d", number, id), id)
	}
	return errors.Join(
		b.servers.Exec(ctx, "CREATE TABLE "+table+
			" (id INT PRIMARY KEY, sku VARCHAR(20) UNIQUE, name VARCHAR(60), price DECIMAL(9,2), created_at DATETIME, UNIQUE (created_at, sku))"),
		b.servers.Exec(ctx, "INSERT INTO "+table+" VALUES "+strings.Join(rows, ",")),
		b.servers.Exec(ctx, "UPDATE "+table+" SET price = 24.99 WHERE id % ? = 0", staleEvery),
		b.servers.Cache.MSet(ctx, pairs...).Err())
}

func (b *bench) survey(ctx context.Context, part string) error {
	began := time.Now()
	names := b.servers.Cache.Scan(ctx, 0, "*", rediscache.SweepKeysMax).Iterator()
	keys := 0
	for range names.Vals(ctx) {
		keys++
	}
	bare := time.Since(began)

	survey := exec.CommandContext(ctx, b.program, "cache", "survey", "-o", "json", "--mysql", b.servers.MySQLDSN, "--redis", b.servers.RedisAddr,
		fmt.Sprint("--all=", part == partAll))
	began = time.Now()
	out, exit := survey.Output() // stale keys have an exit code
	took := time.Since(began)
	var report staleness.Report
	if err := errors.Join(names.Err(), json.Unmarshal(out, &report)); err != nil {
		return errors.Join(err, exit)
	}
	megabytes := float64(survey.ProcessState.SysUsage().(*syscall.Rusage).Maxrss) * 1024 / 1e6
	b.Figures[part+"_s"] = took.Seconds()
	b.Figures[part+"_cpu_s"] = (survey.ProcessState.UserTime() + survey.ProcessState.SystemTime()).Seconds()
	b.Figures[part+"_mb"] = megabytes
	b.Figures[part+"_ratio_bare_scan"] = took.Seconds() / bare.Seconds()
	b.Text("%s\t%.0f s, %.0f MB; %d of %d keys compared, %d stale", part, took.Seconds(), megabytes, report.Compared, keys, report.Stale)

	isExact := report.Compared == uint64(keys) && report.Stale == uint64(tables*(b.rows/staleEvery))
	if len(report.Templates) != 2*tables || report.NoRow > 0 || report.Stale == 0 || !report.Sampled && !isExact {
		return fmt.Errorf("the counts are wrong: %d templates, and %d keys without a row", len(report.Templates), report.NoRow)
	}
	return nil
}

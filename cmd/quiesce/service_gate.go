package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
)

// gate determines whether a command is ready: since a file exists, while a URL answers, or always.
type gate struct {
	file, url string
	once      bool // the URL is asked only until its first 2xx
}

func (g gate) validate() error {
	switch u, err := url.Parse(g.url); {
	case g.file != "" && g.url != "":
		return usage("--ready-file and --ready-url cannot be used together")
	case g.url == "" && g.once:
		return usage("--ready-once needs --ready-url")
	case g.url != "" && (err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == ""):
		return usage("--ready-url %q is not a URL such as http://127.0.0.1:8080/healthz", g.url)
	}
	return nil
}

// check returns the ready check of the instance, or nil if it has none.
func (g gate) check() func(context.Context) error {
	if g.file == "" && g.url == "" {
		return nil
	}
	asker := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	passedForGood := false
	return func(ctx context.Context) (err error) {
		switch {
		case passedForGood:
		case g.file != "":
			_, err = os.Stat(g.file)
			passedForGood = err == nil
		default:
			err = g.ask(ctx, asker)
			passedForGood = err == nil && g.once
		}
		return err
	}
}

// ask leaves passwords and queries out of its error, which the cluster shows to others.
func (g gate) ask(ctx context.Context, asker *http.Client) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, g.url, nil)
	if err != nil {
		return err
	}
	answer, err := asker.Do(request)
	if err != nil {
		if failed := (*url.Error)(nil); errors.As(err, &failed) {
			failed.URL = withoutSecrets(failed.URL)
		}
		return err
	}
	_ = answer.Body.Close()
	if answer.StatusCode/100 != 2 {
		return fmt.Errorf("%s answered %d", withoutSecrets(answer.Request.URL.String()), answer.StatusCode)
	}
	return nil
}

func withoutSecrets(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "--ready-url"
	}
	u.User, u.RawQuery = nil, ""
	return u.String()
}

// removeFile removes a file, if one is named and exists.
func removeFile(path string) error {
	if _, err := os.Lstat(path); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return os.Remove(path)
}

// prepareDrainFile removes the file that a killed run has left, and finds out now whether a drain could create it.
func prepareDrainFile(path string) error {
	if path == "" {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { //nolint:gosec // another program's readiness probe reads it
		return err
	}
	trial, err := os.CreateTemp(filepath.Dir(path), ".quiesce-")
	if err != nil {
		return err
	}
	return errors.Join(trial.Close(), os.Remove(trial.Name()), removeFile(path))
}

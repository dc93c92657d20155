package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/quiescehq/quiesce/client"
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/internal/page"
)

const (
	uiRetryFor      = time.Second // the page says what has failed, and asks again by itself
	uiHeaderReadMax = 5 * time.Second
)

func (c *cli) uiCommand() *cobra.Command {
	var port uint16
	cmd := &cobra.Command{
		Use:   "ui",
		Short: "Serve the web page on this machine, with your access token",
		Long: `Serve the web page on this machine, with your access token, until Ctrl-C.

It listens on 127.0.0.1 and prints a link that lets one browser in, once, for 12 hours.`,
		Args: takes(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return c.serveUI(cmd.Context(), port) },
	}
	cmd.Flags().Uint16Var(&port, "port", 0, "port to listen on; 0 picks a free one")
	return cmd
}

func (c *cli) serveUI(ctx context.Context, port uint16) error {
	if err := c.call(ctx, http.MethodGet, "/v1/cluster?consistency="+api.Stale, nil, &api.Cluster{}); err != nil {
		return err
	}
	cl, err := c.clientTrying(uiRetryFor)
	if err != nil {
		return err
	}
	defer cl.Close()

	listener, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(int(port))))
	if err != nil {
		return advise(usage("%w", err), "choose another port with --port")
	}
	defer listener.Close()

	handler, entry := page.OnLoopback(listener.Addr().String(), func(ctx context.Context, method, path string, body, answer any) error {
		err := cl.Call(ctx, method, path, body, answer)
		if refusal, ok := errors.AsType[*client.Error](err); ok {
			return &api.Problem{Status: refusal.Status, Code: refusal.Code, Detail: refusal.Detail, Faults: refusal.Faults}
		}
		return err
	})

	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	c.say("open this link; it works once. Ctrl-C ends the page")
	if err := c.show(map[string]string{"url": entry}, func(w io.Writer) { fmt.Fprintln(w, entry) }); err != nil {
		return err
	}

	server := &http.Server{Handler: handler, ReadHeaderTimeout: uiHeaderReadMax}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

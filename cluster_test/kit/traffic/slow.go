package traffic

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"time"
)

// Begin sends a POST request that may take long, over a connection of its own, and returns when the request is under
// way. The channel receives the status and the text of the answer, or an error.
func Begin(ctx context.Context, url string, body io.Reader) <-chan string {
	sent, answered := make(chan struct{}), make(chan string, 1)
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { close(sent) }})
	go func() { answered <- answer(ctx, url, body) }() // ends with the answer, or with ctx
	select {
	case <-sent:
	case text := <-answered:
		answered <- text
	}
	return answered
}

func answer(ctx context.Context, url string, body io.Reader) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, body)
	if err != nil {
		return err.Error()
	}
	request.Close = true
	through := &http.Client{Transport: &http.Transport{}}
	defer through.CloseIdleConnections()
	response, err := through.Do(request)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, bodyMaxBytes))
	if err != nil {
		return err.Error()
	}
	return fmt.Sprintf("%d %s", response.StatusCode, bytes.TrimSpace(text))
}

// Drip is a body that is sent slowly, one byte every DripEvery.
type Drip struct{ Left int }

// DripEvery is the time for one byte of a Drip.
const DripEvery = 100 * time.Millisecond

// Read implements [io.Reader].
func (d *Drip) Read(b []byte) (int, error) {
	if d.Left == 0 {
		return 0, io.EOF
	}
	time.Sleep(DripEvery) // like a slow network
	d.Left--
	return copy(b, "."), nil
}

package agent

import (
	"testing"
)

func TestBarrier_AnswersWithOneLine(t *testing.T) {
	t.Parallel()
	w := start(t, Config{}, nil)
	for _, name := range []string{"orders", "users"} {
		if err := w.cluster.PutMapping(name); err != nil {
			t.Fatal(err)
		}
	}
	w.post("/v1/outbox/pause", map[string]string{"mapping": "orders"})
	for request, answer := range map[string]string{
		"barrier users wait=1m":   "current",
		"barrier wait=1m":         "behind orders paused ",
		"barrier wait=1m carts":   "error mapping_not_found ",
		"barrier wait=0":          "error invalid ",
		"barrier wait=2m":         "error invalid ",
		"barrier wait=1s wait=1s": "error invalid ",
		"barrier ping=1s":         "error invalid ",
	} {
		p := w.ask(request)
		p.expect(answer)
		p.expectEnd()
	}
	w.cluster.Hang()
	defer w.cluster.Resume()
	w.ask("barrier").expect("error unavailable ")
}

package client

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLinger_OnlyForWhatWouldQueueBehindThisProcess(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]struct {
		first, meanwhile *op
		left             bool
		want             time.Duration
	}{
		"a wait behind another of this process": {first: &op{queuesAt: "wanted"}, want: lingerMax},
		"until a release arrives":               {first: &op{queuesAt: "wanted"}, meanwhile: &op{}, want: lingerMax / 4},
		"not ended by one more such wait":       {first: &op{queuesAt: "wanted"}, meanwhile: &op{queuesAt: "wanted"}, want: lingerMax},
		"a wait for another lock":               {first: &op{queuesAt: "other"}},
		"an attempt that does not wait":         {first: &op{}},
		"after the other wait has ended":        {first: &op{queuesAt: "wanted"}, left: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := &batches{running: true}
			if leave := b.queued("wanted"); c.left {
				leave()
			}
			if err := b.add(c.first); err != nil {
				t.Fatal(err)
			}
			if c.meanwhile != nil {
				time.AfterFunc(lingerMax/4, func() { _ = b.add(c.meanwhile) })
			}
			began := time.Now()
			b.linger()
			if took := time.Since(began); took != c.want {
				t.Errorf("%s: lingered for %s, want %s", what, took, c.want)
			}
		})
	}
}

package main

import (
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/pool"
)

func TestYAML_EveryTextIsReadBackAsItWas(t *testing.T) {
	pool.Parallel(t)
	texts := []string{"\u2028", "\ufeff", "\ufffe", "\uffff", "😀", "\U000e0001", " a\n\tb\n"}
	for r := range rune(0x100) {
		texts = append(texts, string(r), "a"+string(r)+"b")
	}
	for _, want := range texts {
		var got map[string]string
		printed, err := document(formatYAML, map[string]string{"value": want})
		if err == nil {
			err = yaml.Unmarshal(printed, &got)
		}
		if err != nil || got["value"] != want {
			t.Errorf("%q is printed as %q: %v", want, printed, err)
		}
	}
}

func TestAdvice_QuotesNames(t *testing.T) {
	pool.Parallel(t)
	lost := instanceIs(1, api.StateLost, "", func(i *api.Instance) { i.Name = "w $(id)" })
	s := newStory(t, map[string][]any{"GET /v1/instances": {api.Instances{Instances: []api.Instance{lost}}}, "GET /v1/instances/i-1": {lost},
		"POST /v1/instances/i-1/drain": {api.InstanceStatus{}}})
	for want, args := range map[string][]string{
		"quiesce lock revoke 'x;id',":               {"lock", "release", "x;id"},
		"quiesce lock revoke -- -x,":                {"lock", "release", "--", "-x"},
		"quiesce lock release --force 'a b' takes":  {"lock", "revoke", "a b", "--reason", "r", "--within", "0s"},
		"quiesce instance ls --service 'a|b' lists": {"instance", "show", "a|b/c"},
		"quiesce instance show 'orders/w $(id)' ":   {"instance", "drain", "orders/w $(id)", "--wait"},
	} {
		if _, said, _ := s.tell(args...); !strings.Contains(said, want) {
			t.Errorf("%q: got %q, want it to contain %q", args, said, want)
		}
	}
}

func TestYAML_KeepsALongTextOnOneLine(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("word ", 40) + "end"
	got, err := toYAML([]byte(`{"notes": [{"text": "` + long + `"}]}`))
	if want := "notes:\n  - text: " + long + "\n"; err != nil || string(got) != want {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

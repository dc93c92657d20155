package access

import "testing"

func TestNext_SkipsNoCoveredNameAndFindsNoOther(t *testing.T) {
	rights, err := ParseAll([]string{"read:b", "operate:d*", "use:f/g"})
	if err != nil {
		t.Fatal(err)
	}
	for from, want := range map[string]string{"": "b", "a": "b", "b": "b", "b-": "b/", "b/x": "b/x", "b0": "d", "dz": "dz", "e": "f/g", "f/g!": "f/g/", "f/h": ""} {
		if got, found := rights.Next(Read, from); got != want || found != (want != "") {
			t.Errorf("from %q: %q, %v; want %q", from, got, found, want)
		}
	}
	if got, _ := rights.Next(Operate, "a"); got != "d" {
		t.Errorf("to operate: %q", got)
	}
}

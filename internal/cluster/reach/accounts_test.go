package reach

import (
	"reflect"
	"testing"
)

func TestLackingAccounts_AreThoseThatAnotherNodeHas(t *testing.T) {
	t.Parallel()
	survey := Survey{
		"n1": {Accounts: map[string][]string{"main": {BinlogAccount, OutboxAccount}, "logs": nil}},
		"n2": {Accounts: map[string][]string{"main": {BinlogAccount}, "logs": nil}},
		"n3": {}, // an earlier release
	}

	want := []LackingAccount{{Source: "main", Account: OutboxAccount, Nodes: []string{"n2"}}}
	if got := survey.LackingAccounts(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

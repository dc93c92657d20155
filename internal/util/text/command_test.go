package text

import (
	"strings"
	"testing"
)

func TestPhrases_MarkOnlyWhatStandsBetweenBackticks(t *testing.T) {
	t.Parallel()
	for sentence, want := range map[string]string{
		"`quiesce cache add carts --keep 'cart:*'` protects it for good":  "[quiesce cache add carts --keep 'cart:*'] protects it for good",
		"`quiesce lock ls` lists them, and so does `quiesce-node check`.": "[quiesce lock ls] lists them, and so does [quiesce-node check].",
		"run " + Command("quiesce lock show "+Shell("a`b's")) + " again":  "run [quiesce lock show " + Shell("a`b's") + "] again",
		"ALTER TABLE `quiesce_outbox` has failed, and quiesce is ä€😀":     "ALTER TABLE `quiesce_outbox` has failed, and quiesce is ä€😀",
		"a text that was cut off in `quiesce cache re":                    "a text that was cut off in `quiesce cache re",
	} {
		var got strings.Builder
		for _, p := range Phrases(sentence) {
			if p.IsCommand {
				p.Text = "[" + p.Text + "]"
			}
			got.WriteString(p.Text)
		}
		if got.String() != want {
			t.Errorf("got  %s\nwant %s", got.String(), want)
		}
	}
}

func TestFinalCommand_RunsToTheEndOfTheText(t *testing.T) {
	t.Parallel()
	for next, want := range map[string]string{
		"quiesce rollout resume 7":                               "quiesce rollout resume 7",
		"To end it: quiesce lock release 'a: quiesce b'":         "quiesce lock release 'a: quiesce b'",
		"as an administrator, run: GRANT ALL ON `a`.* TO 'q'":    "GRANT ALL ON `a`.* TO 'q'",
		"SET GLOBAL a = 1; and write a=1 into the configuration": "",
		"Look at the log: `quiesce why` shows no more.":          "",
	} {
		if words, got := FinalCommand(next); got != want || words+got != next {
			t.Errorf("%q has the words %q and the command %q, want the command %q", next, words, got, want)
		}
	}
}

package page

import (
	"strings"
	"testing"
)

func TestPhrases_MarkEachCommandAndKeepTheSentence(t *testing.T) {
	t.Parallel()
	for _, want := range []string{
		"run [quiesce cache add orders --table NEW]; nothing is lost",
		"run [quiesce cache add] again with --escape percent.",
		"First correct the rows that [quiesce reconciliation show 7] names",
		"[quiesce reconciliation approve 7] deletes them, and [quiesce reconciliation keep 7] keeps them.",
		"to set it up, run: [quiesce-node add --outbox --name main]",
		"run [quiesce lock ls --prefix 'a and b.'], or wait",
		"run: [GRANT SELECT, INSERT ON `shop`.* TO 'q'@'%']; then wait",
		"unlock it with [ALTER USER ... ACCOUNT UNLOCK] (while reading rows)",
		"the table quiesce_outbox of Quiesce, at mysql.example: ä€😀",
	} {
		var got strings.Builder
		for _, p := range phrases(strings.NewReplacer("[", "", "]", "").Replace(want)) {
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

package lifecycle

import (
	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/cluster_test/kit/bystanders"
)

// G12. Other programs' data lies among the keys of each template that an adopted busy table can get.

func (b *busyTable) plantAmongTemplates() {
	if !b.adopted {
		return
	}
	for _, column := range keyColumns {
		b.plant(bystanders.Template{Text: b.keyOf(column, "{"+column+"}"), Numeric: column != "slug",
			Row: opaqueMark + `{"Deploy":1,"Rows":[{"` + column + `":"#"}]}`})
	}
}

// answer plays an operator who knows the planted keys. The keys of deleted rows wait together with those.
func (b *busyTable) answer(cache api.Cache) {
	switch {
	case !b.declaresKeep:
		b.keepOnce(b.questionOf(cache))
	case b.declared.keep:
		b.note(b.answerQuestion(cache))
	default:
		d := b.declared
		d.keep = true
		b.declare(d)
		answeredQuestions.Add(1)
	}
}

// keepOnce deletes the listed keys that were not planted, and keeps the others. So no declaration protects those from the next repair.
func (b *busyTable) keepOnce(question bystanders.Question) {
	keys, err := question.Keys()
	if err != nil { // a newer repair may have replaced this one
		b.t.Log(err)
		return
	}
	for _, key := range keys {
		if !bystanders.Is(key) {
			b.redis.Do("DEL", key)
		}
	}

	command := "quiesce reconciliation keep " + question.ID
	b.note(command)
	if out, code := b.shell(b.t, command); code != 0 {
		b.t.Logf("$ %s\n%s", command, out)
		return
	}
	answeredQuestions.Add(1)
}

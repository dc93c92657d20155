package catalog

import (
	"context"
	"errors"

	"github.com/quiescehq/quiesce/client/api"
	"github.com/quiescehq/quiesce/fsm"
	"github.com/quiescehq/quiesce/internal/address"
	"github.com/quiescehq/quiesce/internal/adopt"
	"github.com/quiescehq/quiesce/internal/mapping"
	"github.com/quiescehq/quiesce/internal/rediscache"
)

// Survey advances a search for the keys in which an application caches a table. The servers must be this node's.
func (m Mappings) Survey(ctx context.Context, asked api.SurveyRequest) (api.Survey, error) {
	caches := map[string]*mapping.Mapping{}
	for _, record := range m.recordsOf(asked.Target) {
		if rule, err := m.compile(record); err == nil {
			caches[record.Name] = rule
		}
	}
	cacheOf := func(key string) string {
		for name, rule := range caches {
			if parses(rule, key) {
				return name
			}
		}
		return ""
	}
	table, err := m.locate(ctx, asked.Source, mapping.TableName{Table: asked.Table})
	if err != nil {
		return api.Survey{}, err
	}
	source := m.servers.Sources[asked.Source].In(table.Database)
	subject := adopt.Subject{Source: source, Table: table.Table, Target: m.servers.Targets[asked.Target], CacheOf: cacheOf}
	found, err := m.surveys.Step(ctx, asked.ID, subject)
	found.Table = table.String()
	if errors.Is(err, rediscache.ErrDenied) && address.FailureOf(err) == nil {
		return found, fieldFault("target", "the account of target "+asked.Target+" may not use SCAN, DBSIZE or INFO, "+
			"so its keys cannot be listed; allow these commands, or name the templates with --key")
	}
	return found, adoptError(err)
}

// ExamineKeys describes the keys that Redis has of each template of a mapping: see [adopt.Examine].
func (m Mappings) ExamineKeys(ctx context.Context, rule *mapping.Mapping) (all []adopt.Template, whole bool, err error) {
	all, whole, err = adopt.Examine(ctx, m.servers.Sources[rule.Spec().Source], m.servers.Targets[rule.Spec().Target], rule)
	return all, whole, adoptError(err)
}

// SimilarKeys returns a hint on where Redis has keys like those of a template, or "".
func (m Mappings) SimilarKeys(ctx context.Context, rule *mapping.Mapping, template string) string {
	return adopt.Similar(ctx, m.servers.Targets[rule.Spec().Target], rule, template)
}

func adoptError(err error) error {
	if _, ofRedis := errors.AsType[*adopt.TargetError](err); ofRedis {
		return unreachable{ErrTargetUnreachable, err}
	}
	return edgeError(err)
}

// recordsOf returns the mappings of a target.
func (m Mappings) recordsOf(target string) (records []fsm.Mapping) {
	m.log.View(func(s *fsm.State) {
		s.Mappings("", func(record fsm.Mapping) bool {
			if record.Target == target {
				records = append(records, record)
			}
			return true
		})
	})
	return records
}

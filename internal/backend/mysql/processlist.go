package mysql

import "context"

// errorCannotConvert is how MySQL 9 refuses to read PROCESSLIST or INNODB_TRX while a statement in that table has an emoji or raw bytes.
const errorCannotConvert = 3854

// eachSession reads some columns of the process list. The condition only saves traffic, so take must filter the sessions too: if the
// server cannot read its table, take gets all sessions from SHOW FULL PROCESSLIST, which has the same columns.
func (s *Source) eachSession(ctx context.Context, via querier, columns, condition string, take func(cell map[string]string)) error {
	refusal := s.eachVia(ctx, via, "SELECT "+columns+" FROM information_schema.PROCESSLIST WHERE "+condition, nil, take)
	if ErrorNumber(refusal) != errorCannotConvert {
		return refusal
	}

	listed := 0
	err := s.eachVia(ctx, via, "SHOW FULL PROCESSLIST", nil, func(cell map[string]string) {
		listed++
		take(cell)
	})
	if isCutOff := listed == inspectRowsMax; isCutOff {
		return refusal
	}
	return err
}

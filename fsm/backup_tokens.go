package fsm

// RestoredTokens counts the access tokens of a backup that the cluster did not have before the restore.
type RestoredTokens struct {
	Taken, LeftOut int
}

// SucceedWithTokens is Succeed, and reports what became of the backup's access tokens. With take, a cluster that has
// tokens of its own gets those of the backup too, unless it has their names or no room.
func (s *State) SucceedWithTokens(present *State, act AuditEntry, take bool) (RestoredTokens, error) {
	var lacked []AccessToken
	s.AccessTokens(func(t AccessToken) bool {
		if !present.accessTokens.has(t.ID) {
			lacked = append(lacked, t)
		}
		return true
	})

	var count RestoredTokens
	if err := s.Succeed(present, act); err != nil {
		return count, err
	}

	for _, t := range lacked {
		if _, named := s.tokenNamed(t.Name); take && !named && s.accessTokens.len() < AccessTokensMax {
			s.accessTokens.put(t.ID, t)
		}
		if s.accessTokens.has(t.ID) {
			count.Taken++
		} else {
			count.LeftOut++
		}
	}
	return count, nil
}

package redisquiesce

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"
	"time"
)

func refusalOf[V any](template string, options ...TypedOption) error {
	_, err := NewTyped(NoCache(), template, time.Hour, func(context.Context, string) (value V, err error) { return value, nil }, options...)
	return err
}

type (
	password struct{ Plain string }
	session  struct{ *Record }
	Record   struct {
		*Record
		ID string
	}
	apiToken struct{ Value string }
	setting  struct{ Key, Value string }
)

type account struct {
	Name           string
	PasswordDigest string `json:"-"`
	Friends        []*account
}

func TestNewTyped_RefusesAFieldThatLooksSecretAndNamesBothTags(t *testing.T) {
	t.Parallel()
	for field, err := range map[string]error{
		"account.PasswordDigest":   refusalOf[account]("a:{name}"),
		".Author.PasswordDigest":   refusalOf[[]struct{ Author *account }]("a:{name}"),
		".ByRole.PasswordDigest":   refusalOf[*struct{ ByRole map[string][]account }]("a:{name}"),
		"account }.PasswordDigest": refusalOf[struct{ account }]("a:{name}"),
		".ResetToken":              refusalOf[struct{ ResetToken sql.NullString }]("a:{name}"),
		".Salt":                    refusalOf[struct{ Salt [16]byte }]("a:{name}"),
		".APIKey, ":                refusalOf[struct{ APIKey, OTPSecret *string }]("a:{name}"),
		".Other.Token":             refusalOf[struct{ Other struct{ Token string } }]("a:{token}"),
		".PIN":                     refusalOf[struct{ PIN *int }]("a:{name}"),
		"apiToken.Value":           refusalOf[apiToken]("a:{name}"),
		".password":                refusalOf[struct{ password }]("a:{name}"),
		"session.ID":               refusalOf[session]("a:{name}"),
		".Digest": refusalOf[struct {
			Digest string `bun:"password_hash,notnull"`
		}]("a:{name}"),
		".Hash": refusalOf[struct {
			Hash []byte `gorm:"column:password_hash"`
		}]("a:{name}"),
	} {
		for _, want := range []string{field, `quiesce:"-"`, `quiesce:"include"`} {
			if !errors.Is(err, ErrValue) || !strings.Contains(err.Error(), want) {
				t.Errorf("got the error %v, want one with %s", err, want)
			}
		}
	}
}

func TestNewTyped_TakesSecretsThatAreNamedAndTheirHarmlessTwins(t *testing.T) {
	t.Parallel()
	type named struct {
		Password string  `quiesce:"-"`
		Token    string  `quiesce:"include"`
		Owner    account `quiesce:"include"`
	}
	type facts struct {
		Tokens            int
		HasPassword       bool
		PasswordChangedAt time.Time
		PasswordReset     sql.NullTime
		TokenID, Passport string
	}
	own := Codec(func(account) ([]byte, error) { return nil, nil }, func([]byte) (account, error) { return account{}, nil })

	for name, err := range map[string]error{
		"fields with tags":          refusalOf[named]("a:{name}"),
		"a harmless type":           refusalOf[setting]("a:{name}"),
		"facts about secrets":       refusalOf[facts]("a:{name}"),
		"the column of the key":     refusalOf[*struct{ Token string }]("a:{token}"),
		"a type with its own codec": refusalOf[account]("a:{name}", own),
	} {
		if err != nil {
			t.Errorf("%s: got the error %v, want none", name, err)
		}
	}
}

package mysql

import (
	"strings"
	"testing"

	"github.com/quiescehq/quiesce/cluster_test/kit/services"
)

func TestError_HasNoValueThatTheServerQuotes(t *testing.T) {
	t.Parallel()
	account, err := OpenAccount(Config{Name: "main", DSN: services.Require(t).MySQLDSN})
	if err != nil {
		t.Fatal(err)
	}
	defer account.Close()
	if _, err := account.Exec(t.Context(), "CREATE TABLE keyed (id VARCHAR(9) PRIMARY KEY)"); err != nil {
		t.Fatal(err)
	}

	_, err = account.Exec(t.Context(), "INSERT INTO keyed VALUES ('s3cret'), ('s3cret')")
	if ErrorNumber(err) != 1062 || !strings.HasSuffix(err.Error(), "Duplicate entry [hidden]") {
		t.Errorf("got %v, want error 1062 without the key", err)
	}
	if _, err = account.Exec(t.Context(), "DELETE FROM absent"); err == nil || !strings.Contains(err.Error(), "absent") {
		t.Errorf("got %v, want the name of the table", err)
	}
}

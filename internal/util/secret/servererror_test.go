package secret

import "testing"

func TestStoredError_HidesWhatAServerQuotesAndKeepsWhatHelps(t *testing.T) {
	t.Parallel()
	const redis, mysql = `unexpected_error: redis target "cache": read: `, "unexpected_error: source main: "
	for stored, want := range map[string]string{
		redis + "ERR unknown command 'auth', with args beginning with: 's3cret' ":  redis + "ERR unknown command auth, with args beginning with: [hidden]",
		redis + "ERR unknown command `auth`, with args beginning with: `s3: AB c`": redis + "ERR unknown command auth, with args beginning with: [hidden]",
		redis + "NOPERM no permissions to access the 'user:ada' key":               redis + "NOPERM no permissions to access the [hidden]",
		redis + "NOPERM no permissions to run the 'script|load' command":           redis + "NOPERM no permissions to run the script|load command",
		redis + "OOM command not allowed when used memory > 'maxmemory'.":          redis + "OOM command not allowed when used memory > maxmemory.",
		redis + "READONLY You can't write":                                         "",
		mysql + "Error 1366 (HY000): Incorrect value: 'it's\ncut of":               mysql + "Error 1366 (HY000): Incorrect value: [hidden]",
		mysql + "Error 1062 (23000): 重复条目'ada@example.org'在索引'email'":              mysql + "Error 1062 (23000): 重复条目[hidden]",
		mysql + "Error 1062 (23000): エントリー'ada@example.org'":                       mysql + "Error 1062 (23000): エントリー[hidden]",
		mysql + "Error 1040 (08004): Забагато з'єднань":                            "",
		mysql + "Error 1317 (70100): L'exécution a été interrompue":                "",
		mysql + "Error 1142 (42000): SELECT denied for table 'orders'":             "",
		mysql + "Error 4150 (HY000): User is blocked; unblock with 'FLUSH HOSTS'":  "",
		`table_changed: the column "note" of the table's mapping is gone`:          "",
	} {
		if want == "" {
			want = stored
		}
		if got := StoredError(stored); got != want || StoredError(got) != want {
			t.Errorf("got %q, and then %q, want %q", got, StoredError(got), want)
		}
	}
}

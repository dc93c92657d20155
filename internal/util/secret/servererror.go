package secret

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/quiescehq/quiesce/internal/util/text"
)

// A server's error can repeat a part of the request: a key, a value, or the password of a refused login. Servers put such parts in
// quotes. A value may itself contain quotes, and a server may cut it off, so no later quote proves that it has ended. The filters
// therefore hide everything from the first opening quote on. Filtering a text twice changes nothing.

var (
	// quotedData matches from the first opening quote to the end. An apostrophe within a word opens nothing. Only Latin and
	// Cyrillic words have one, while Chinese and Japanese messages have no space before a quote.
	quotedData = regexp.MustCompile("(?s)(^|[^\\p{Latin}\\p{Cyrillic}])['\"`].*")
	// quotedName matches how Redis names a command, a subcommand or its memory limit.
	quotedName = regexp.MustCompile("(run the|unknown command|unknown subcommand|arguments for|used memory >) ['`]([A-Za-z|_-]+)['`]")

	// storedReply matches where a server's reply begins within one of Quiesce's errors. Its group is the number of a MySQL error.
	storedReply = regexp.MustCompile(`(?:^|: |\()(?:(?:Error|ERROR) (\d{3,5})\b|[A-Z]{3,} )`)
)

// quotesOnlyNames has the MySQL errors that quote nothing but names, of accounts and tables for example, and commands that help.
var quotesOnlyNames = slices.Concat(
	[]uint16{1044, 1045, 1129, 1130, 1133, 1141, 1142, 1143, 1147, 1203, 1226, 1227, 1370, 1396, 1449, 1524, 1698}, // accounts
	[]uint16{1820, 1862, 3118, 3955, 4150, 4151},                                                             // passwords
	[]uint16{1049, 1050, 1051, 1054, 1109, 1146, 1176, 1305, 1347, 1356, 1359, 1360, 1361, 1435, 1442, 1932}, // the schema
	[]uint16{144, 145, 1021, 1030, 1034, 1114, 1194, 1195, 1712, 1812},                                       // storage
	[]uint16{1193, 1235, 1236, 1238, 1267, 1273, 1298, 3796, 3797},                                           // settings
)

// RedisReply returns an error reply of Redis without the keys, values and passwords that it quotes.
func RedisReply(reply string) string { return hideQuoted(quotedName.ReplaceAllString(reply, "$1 $2")) }

// MySQLMessage returns the message of a MySQL error without the values that it quotes.
func MySQLMessage(number uint16, message string) string {
	if slices.Contains(quotesOnlyNames, number) {
		return message
	}
	return hideQuoted(message)
}

// StoredError filters the server's reply within the text of an error. Earlier releases have stored such texts unfiltered.
func StoredError(stored string) string {
	at := storedReply.FindStringSubmatchIndex(stored)
	if at == nil {
		return stored
	}

	own, reply := stored[:at[0]], stored[at[0]:]
	if isRedis := at[2] < 0; isRedis {
		return own + RedisReply(reply)
	}
	number, _ := strconv.ParseUint(stored[at[2]:at[3]], 10, 16) // a larger number is unknown too
	return own + MySQLMessage(uint16(number), reply)
}

func hideQuoted(message string) string {
	return quotedData.ReplaceAllString(message, "${1}"+text.Hidden)
}

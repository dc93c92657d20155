package text

import "time"

// UnixTime formats seconds since 1970 as in RFC 3339, in UTC.
func UnixTime(seconds int64) string { return time.Unix(seconds, 0).UTC().Format(time.RFC3339) }

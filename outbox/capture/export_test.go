package capture

import "time"

// SetLookupsWithin changes how long a session looks for children itself. 0 is the default. Call it before Run.
func (t *Task) SetLookupsWithin(d time.Duration) { t.lookupsWithin = d }

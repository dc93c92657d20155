package ginquiesce

import (
	"net/http"
	"reflect"
	"runtime"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client"
)

// Gate counts the requests of all handlers after it. It refuses new requests while the instance stops, and requests
// that write while its service is read-only (see [Reads]). Use it before every other middleware, so that their work is
// counted, too. It also counts the requests that fail on each route, by which a rollout tells a bad release.
func Gate(app *client.App) gin.HandlerFunc {
	return func(c *gin.Context) {
		admitted, leave, ok := app.Admit(c.Writer, c.Request, routeOf(c))
		if !ok {
			c.Abort()
			return
		}
		defer leave()

		status := http.StatusInternalServerError // unless the handlers return
		defer func() { app.CountStatus(admitted.Context(), admitted.RemoteAddr, status) }()
		c.Request = admitted
		c.Writer = &beginWatcher{ResponseWriter: c.Writer, app: app, request: admitted}
		c.Next()
		status = c.Writer.Status()
	}
}

// beginWatcher tells the instance that an answer has begun, because a download or a stream may take long.
type beginWatcher struct {
	gin.ResponseWriter
	app     *client.App
	request *http.Request
}

func (w *beginWatcher) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *beginWatcher) Write(b []byte) (int, error) {
	w.app.NoteStream(w.request.Context())
	return w.ResponseWriter.Write(b)
}

func (w *beginWatcher) WriteString(s string) (int, error) {
	w.app.NoteStream(w.request.Context())
	return w.ResponseWriter.WriteString(s)
}

func (w *beginWatcher) Flush() {
	w.app.NoteStream(w.request.Context())
	w.ResponseWriter.Flush()
}

func routeOf(c *gin.Context) client.Route {
	return client.Route{Pattern: c.FullPath(), Reads: c.Request.Method != http.MethodGet && declaredReading(c)}
}

// Reads marks a route that only reads, although it has a method for writing such as POST. The route is then served
// while the service is read-only. Put Reads among the handlers of the route or its group; it does nothing when it is
// called:
//
//	r.POST("/search", ginquiesce.Reads, search)
func Reads(*gin.Context) {}

// readsName is Gin's name for Reads.
var readsName = runtime.FuncForPC(reflect.ValueOf(Reads).Pointer()).Name()

// declaredReading reports whether Reads is among the handlers of the request. Gate runs before them.
func declaredReading(c *gin.Context) bool {
	for _, name := range c.HandlerNames() {
		if name == readsName {
			return true
		}
	}
	return false
}

// Class applies a class of work to the handlers after it: a deadline for the request's context, a limit of running
// requests, and a breaker if the class has one. Use it after Gate, for a group or a route:
//
//	r.POST("/pay", ginquiesce.Class(app.Class(client.ClassExternal, 0)), pay)
//
// If your handlers pass their *gin.Context on, as in db.WithContext(c), set ContextWithFallback on the engine. Gin hides
// the deadline otherwise, which the instance logs once.
func Class(class *client.Class) gin.HandlerFunc {
	return func(c *gin.Context) {
		admitted, done, ok := class.Admit(c.Writer, c.Request)
		if !ok {
			c.Abort()
			return
		}
		status := 0 // stays 0 after a panic
		defer func() { done(status) }()
		before := c.Request
		c.Request = admitted
		class.CheckContext(c, "set ContextWithFallback = true on the engine, or pass c.Request.Context() on")
		c.Next()
		c.Request = before // the context of the new request has ended; outer middleware needs one that has not
		status = c.Writer.Status()
	}
}

// Liveness is the handler for /healthz: it answers 200 as long as the process works.
func Liveness(app *client.App) gin.HandlerFunc { return gin.WrapH(app.Liveness()) }

// Readiness is the handler for /readyz: it answers 200 while the instance accepts new traffic.
func Readiness(app *client.App) gin.HandlerFunc { return gin.WrapH(app.Readiness()) }

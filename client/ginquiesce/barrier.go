package ginquiesce

import (
	"bufio"
	"net"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/quiescehq/quiesce/client"
)

// ReadYourWrites holds back the answer to each request that may write until Redis has its changes, so that the client's next
// request sees them. It never fails a request: see [client.App.ReadYourWrites]. Use it after Gate:
//
//	r.Use(ginquiesce.Gate(app), ginquiesce.ReadYourWrites(app))
func ReadYourWrites(app *client.App) gin.HandlerFunc {
	return func(c *gin.Context) {
		await := app.BarrierFor(c.Request, routeOf(c))
		if await == nil {
			return
		}
		// The request is read each time, because a class further in gives it a deadline.
		held := &heldWriter{ResponseWriter: c.Writer, await: func() { await(c.Request.Context()) }}
		c.Writer = held
		defer held.await() // for a handler that writes nothing, or panics after its commit
		c.Next()
	}
}

// heldWriter calls await before anything can reach the client. A status alone is not sent before the handler has returned.
type heldWriter struct {
	gin.ResponseWriter
	await func()
}

func (w *heldWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w *heldWriter) Write(b []byte) (int, error) {
	w.await()
	return w.ResponseWriter.Write(b)
}

func (w *heldWriter) WriteString(s string) (int, error) {
	w.await()
	return w.ResponseWriter.WriteString(s)
}

func (w *heldWriter) Flush() {
	w.await()
	w.ResponseWriter.Flush()
}

func (w *heldWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.await()
	return w.ResponseWriter.Hijack()
}

// Echo is a service on echo that stops without a failed request.
package main

import (
	"cmp"
	"log"
	"net/http"
	"os"

	"github.com/labstack/echo/v5"

	"github.com/quiescehq/quiesce/client"
)

func main() {
	app, err := client.Join("shop", client.FromEnv()) // QUIESCE_ADDRS, QUIESCE_GRACE and others
	if err != nil {
		log.Fatal(err)
	}
	e := echo.New()
	e.Use(echo.WrapMiddleware(app.Handler)) // before other middleware, whose work it counts, too
	e.GET("/readyz", echo.WrapHandler(app.Readiness()))
	e.POST("/orders", func(c *echo.Context) error {
		var order struct{ Item string }
		if err := c.Bind(&order); err != nil {
			return err
		}
		return c.String(http.StatusOK, "ordered: "+order.Item+"\n")
	})
	os.Exit(app.Run(&http.Server{Addr: cmp.Or(os.Getenv("ADDR"), ":8080"), Handler: e})) // in place of e.Start
}

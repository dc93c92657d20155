// Kratos is a service on Kratos, which has its own Run. At the signal, Kratos calls BeforeStop and closes its servers
// afterwards. The instance drains in between.
package main

import (
	"cmp"
	"context"
	"log"
	"net/http"
	"os"

	"github.com/go-kratos/kratos/v3"
	khttp "github.com/go-kratos/kratos/v3/transport/http"

	"github.com/quiescehq/quiesce/client"
)

func main() {
	app, err := client.Join("shop", client.FromEnv()) // QUIESCE_ADDRS, QUIESCE_GRACE and others
	if err != nil {
		log.Fatal(err)
	}
	server := khttp.NewServer(khttp.Address(cmp.Or(os.Getenv("ADDR"), ":8080")), khttp.Filter(app.Handler))
	server.Handle("/readyz", app.Readiness())
	server.Route("/").POST("/orders", func(c khttp.Context) error {
		var order struct{ Item string }
		if err := c.Bind(&order); err != nil {
			return err
		}
		return c.String(http.StatusOK, "ordered: "+order.Item+"\n")
	})
	service := kratos.New(kratos.Server(server), kratos.BeforeStop(func(ctx context.Context) error {
		app.Shutdown(ctx)
		return nil
	}))
	go func() {
		app.Run()          // returns after the drain
		_ = service.Stop() // service.Run returns its error
	}()
	if err := service.Run(); err != nil {
		log.Print(err)
	}
	os.Exit(app.Run()) // the exit code of the first Run
}

package install

import (
	"fmt"
	"strings"

	"github.com/quiescehq/quiesce/cluster_test/kit/harness"
)

// locker takes a lock on the cluster of its environment.
const locker = `package main

import (
	"context"
	"fmt"

	"` + module + `/client"
)

func main() {
	app, err := client.Join("shop", client.FromEnv())
	if err != nil {
		panic(err)
	}
	go app.Run()
	lock, err := app.Lock(context.Background(), "shop/report")
	if err != nil {
		panic(err)
	}
	fmt.Println("ran with", lock.Token(), lock.Unlock(context.Background()))
}
`

const importer = "package main\n\nimport _ %q\n\nfunc main() { println(\"ran\") }\n"

// useSDK runs one application for each module. Each imports only that one, which must bring the others that it needs.
func useSDK(t harness.T, s harness.Shell, findSDK string) {
	sources := map[string]string{"client": locker}
	for _, name := range []string{"client/grpcquiesce", "quiescetest"} {
		sources[name] = fmt.Sprintf(importer, module+"/"+name)
	}
	findSDK = strings.ReplaceAll(findSDK, "$HOME/quiesce", `"$1"`)
	for name, source := range sources {
		s.Dir = t.TempDir()
		s.Write(t, "main.go", source)
		if out := s.Must(t, "go mod init shop\n"+findSDK+"go mod tidy; go run .", harness.Root(t)); !strings.Contains(out, "\nran") {
			t.Errorf("%s: want a line that begins with \"ran\", got:\n%s", name, out)
		}
	}
}

// Worker acquires a lock with a client that oapi-codegen has generated.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"worker/quiesce"
)

func main() {
	if err := work(context.Background(), os.Args[1]); err != nil {
		log.Fatal(err)
	}
}

func work(ctx context.Context, url string) error {
	client, err := quiesce.NewClientWithResponses(url)
	if err != nil {
		return err
	}
	first, err := open(ctx, client, "worker-1")
	if err != nil {
		return err
	}
	second, err := open(ctx, client, "worker-2")
	if err != nil {
		return err
	}

	report := []quiesce.LockWanted{{Name: "report"}}
	taken, err := client.LocksAcquireWithResponse(ctx, nil, quiesce.AcquireLocks{Session: &first, Locks: &report})
	if err != nil {
		return err
	}
	if taken.JSON200 == nil {
		return fmt.Errorf("acquire: %s", taken.Body)
	}
	grants := *taken.JSON200.Grants
	fmt.Println("worker-1 took the lock", grants[0].Name)

	refused, err := client.LocksAcquireWithResponse(ctx, nil, quiesce.AcquireLocks{Session: &second, Locks: &report})
	if err != nil {
		return err
	}
	if problem := refused.ApplicationproblemJSONDefault; problem != nil && problem.Code == quiesce.ProblemCodeLockHeld {
		fmt.Println("worker-2 did not:", problem.Code)
	}

	locks, err := client.LocksListWithResponse(ctx, &quiesce.LocksListParams{Name: &report[0].Name})
	if err != nil {
		return err
	}
	for _, lock := range locks.JSON200.Locks {
		fmt.Println(*(*lock.Holders)[0].SessionName, "holds the lock", lock.Name)
	}

	released, err := client.LocksReleaseWithResponse(ctx, nil, quiesce.ReleaseLocks{Session: first, Locks: grants})
	if err != nil {
		return err
	}
	if problem := released.ApplicationproblemJSONDefault; problem != nil {
		return fmt.Errorf("release: %s", *problem.Detail)
	}
	fmt.Println("worker-1 released the lock report")

	prefix := "sh"
	services, err := client.ServicesListWithResponse(ctx, &quiesce.ServicesListParams{Prefix: &prefix})
	if err != nil {
		return err
	}
	for _, service := range services.JSON200.Services {
		fmt.Println("the services that begin with sh:", service.Name)
	}
	return nil
}

func open(ctx context.Context, client *quiesce.ClientWithResponses, name string) (id string, err error) {
	session, err := client.SessionsOpenWithResponse(ctx, nil, quiesce.OpenSession{Name: &name, TtlMs: 60_000})
	if err != nil {
		return "", err
	}
	if session.JSON200 == nil {
		return "", fmt.Errorf("open a session: %s", session.Body)
	}
	return session.JSON200.Id, nil
}

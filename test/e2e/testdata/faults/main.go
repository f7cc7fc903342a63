// Command faults is an SDK program for the tests in tasks_test.go. It makes one call per argument
// and prints one line for each.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hearthd/hearth/driver"
)

func main() {
	os.Exit(driver.Main(func(p *driver.Program) {
		act := driver.Register(p, "act", act)
		p.Run(func(ctx context.Context, app *driver.App) error {
			for _, r := range driver.Stream(ctx, app, act, slices.Values(app.Args()), driver.WithRetry(driver.Retry{Tries: 2})) {
				if r.Err != nil {
					r.Value = r.Err.Error()
				}
				fmt.Println(r.Value)
			}
			return nil
		})
	}))
}

func act(ctx context.Context, arg string) (string, error) {
	env := driver.Executor(ctx)
	verb, object, _ := strings.Cut(arg, ":")
	switch verb {
	case "exit":
		os.Exit(3)
	case "fail-on":
		if string(env.Worker) == object {
			return "", errors.New("bad worker")
		}
	case "hold": // until the file exists
		for ctx.Err() == nil {
			if _, err := os.Stat(object); err == nil {
				break
			}
			time.Sleep(20 * time.Millisecond)
		}
	case "allocation":
		return fmt.Sprintf("%d core, %d MiB, %d GPU", env.Cores, env.MemoryMiB, len(env.Resources["GPU"])), nil
	}
	return "ok", nil
}

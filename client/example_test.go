package client_test

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/hearthd/hearth/api"
	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/model"
)

// Run a job, wait for it and print its output. masters returns the gRPC addresses of the masters.
func Example() {
	c, err := client.New(client.Config{Masters: masters()})
	if err != nil {
		panic(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	job, err := c.SubmitJob(ctx, model.JobSpec{
		Name: "hello", Kind: model.KindBatch,
		Profile:   model.Profile{Cores: 1, MemoryMiB: 64},
		Executors: 1, Completions: 1,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"echo", "hello from a worker"}}},
	})
	if err != nil {
		panic(err)
	}
	app, err := c.WaitEnded(ctx, job.Job)
	if err != nil {
		panic(err)
	}
	fmt.Println(app.State, "with exit code", app.ExitCode)

	log := api.LogRequest{Ref: model.ExecutorRef{Job: app.ID, Executor: app.Executors[0].ID}, Stream: api.LogStdout}
	err = c.ReadLog(ctx, log, func(chunk api.LogChunk) error {
		_, err := os.Stdout.Write(chunk.Data)
		return err
	})
	if err != nil {
		panic(err)
	}
	// Output:
	// FINISHED with exit code 0
	// hello from a worker
}

// Run a job array and list the indexes that failed.
func Example_jobArray() {
	c, err := client.New(client.Config{Masters: masters()})
	if err != nil {
		panic(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	job, err := c.SubmitJob(ctx, model.JobSpec{
		Name: "array", Kind: model.KindBatch,
		Profile:     model.Profile{Cores: 1, MemoryMiB: 64},
		Completions: 5, // indexes 0 to 4
		Executors:   2, // at most two at a time
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"sh", "-c", "test $HEARTH_JOB_INDEX != 3"}}},
	})
	if err != nil {
		panic(err)
	}
	app, err := c.WaitEnded(ctx, job.Job)
	if err != nil {
		panic(err)
	}
	fmt.Printf("%s: %d completed, failed indexes %v\n", app.State, app.Completed, app.Batch.FailedIndexes)
	// Output: FAILED: 4 completed, failed indexes [3]
}

// Start a service, wait until it runs, and stop it.
func ExampleClient_WaitJob() {
	c, err := client.New(client.Config{Masters: masters()})
	if err != nil {
		panic(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	service, err := c.SubmitJob(ctx, model.JobSpec{
		Name: "service", Kind: model.KindService,
		Profile:     model.Profile{Cores: 1, MemoryMiB: 64},
		Executors:   2,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"sleep", "600"}}},
	})
	if err != nil {
		panic(err)
	}
	var app api.JobView
	for app.State != model.JobRunning && !app.Terminal {
		if app, err = c.WaitJob(ctx, service.Job, app.ChangeIndex); err != nil {
			panic(err)
		}
	}
	fmt.Println(app.State)

	if err := c.KillJob(ctx, app.ID, "no longer needed"); err != nil {
		panic(err)
	}
	if app, err = c.WaitEnded(ctx, app.ID); err != nil {
		panic(err)
	}
	fmt.Println(app.State)
	// Output:
	// RUNNING
	// KILLED
}

// A program that saves the request ID can repeat a submission after a crash without running the job twice.
func ExampleClient_SubmitJobWithID() {
	c, err := client.New(client.Config{Masters: masters()})
	if err != nil {
		panic(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	spec := model.JobSpec{
		Name: "once", Kind: model.KindBatch,
		Profile:   model.Profile{Cores: 1, MemoryMiB: 64},
		Executors: 1, Completions: 1,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"true"}}},
	}
	requestID := c.NewRequestID()
	first, err := c.SubmitJobWithID(ctx, requestID, spec)
	if err != nil {
		panic(err)
	}
	second, err := c.SubmitJobWithID(ctx, requestID, spec)
	if err != nil {
		panic(err)
	}
	fmt.Println("same application:", first.Job == second.Job)
	// Output: same application: true
}

// Schedule a job for each New Year's Day, and try it now.
func ExampleClient_SetSchedule() {
	c, err := client.New(client.Config{Masters: masters()})
	if err != nil {
		panic(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	spec := model.JobSpec{
		Name: "yearly", Kind: model.KindBatch,
		Profile:   model.Profile{Cores: 1, MemoryMiB: 64},
		Executors: 1, Completions: 1,
		ProcessSpec: model.ProcessSpec{Command: model.Command{Argv: []string{"printenv", model.EnvScheduledTime}}},
	}
	set, err := c.SetSchedule(ctx, api.SetScheduleRequest{
		Submission: spec, Cron: "0 2 1 1 *", TimeZone: "Europe/Berlin",
	})
	if err != nil {
		panic(err)
	}
	fmt.Println(len(set.Schedule.Next), "due times")

	run, err := c.RunSchedule(ctx, api.RunScheduleRequest{Schedule: api.ScheduleRef{Name: "yearly"}})
	if err != nil {
		panic(err)
	}
	app, err := c.WaitEnded(ctx, run.ID)
	if err != nil {
		panic(err)
	}
	fmt.Println(app.State)
	// Output:
	// 3 due times
	// FINISHED
}

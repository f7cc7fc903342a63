// Package executor implements the executor process. It connects to its driver, authenticates with a
// secret, runs the tasks it receives, and keeps each result until the driver acknowledges it. It
// never contacts masters or workers, and leaves retries to the driver.
//
// A task is a process with its own directory, environment and session. Its output is captured, and
// anything it leaves running is killed. Tasks wait in the executor until a slot is free.
//
// Tasks keep running while the driver is unreachable, and the executor reconnects with its state
// intact. After DriverTimeout without contact it kills its tasks and exits.
//
// An orphan that leaves its task's session and clears its environment cannot be attributed to a
// task. It is killed when the executor is idle or exits. The package is Linux only.
package executor

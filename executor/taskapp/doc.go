// Package taskapp is the driver of a task application, which is what hearth run starts.
//
// A [Driver] registers the application with the leader, accepts its executors over gRPC and runs
// commands on them. It reruns the tasks of a lost executor, but leaves retrying failed tasks to its
// caller. Tasks never pass through a master, so a failover does not interrupt them (ADR 0017).
//
// Package tasksched assigns the tasks, and package dynalloc decides how many executors to request.
package taskapp

// Package launcher turns a launch request into a start request for the supervisor. It writes the
// process's files, secrets and artifacts, and builds its command, environment and sandbox. It also
// prepares the shuffle service, and the caches that make Spark start faster.
//
// The order of the steps is in launchSteps, in package workerd. The functions named Remove... undo a
// step. They work only from the disk, because a later worker process may call them.
//
// An artifact is first staged (copied from the download cache into the application's directory), and
// then placed (hard-linked into a process's directory). Blocks are the local files of a Spark process.
package launcher

// Package workdir keeps the layout, the ownership and the retention of the directories in which
// executors and drivers run. layout.go shows the whole work directory, and which package fills each part.
//
// A running process controls its own directory, so the contents are untrusted; see package jobfile.
// Root owns the parent of each such directory. A foreign directory is one of another user that a job has
// moved into its own. Package dirtree sets it aside instead of removing it.
package workdir

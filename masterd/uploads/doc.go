// Package uploads stores the large files of jobs on the masters, outside the Raft
// log. A Store holds one master's copies, and a Service replicates, serves and expires them.
package uploads

// Package jobfile reads and writes files in directories that jobs control. A job can replace any entry
// there with a symlink or a FIFO, so these functions follow no symlink and never block on a FIFO. To
// reach anything deeper than a directory's own entries, use package dirtree, which skips other users'
// directories.
package jobfile

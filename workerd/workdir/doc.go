// Package workdir manages the directories in which executors and drivers run. Launcher prepares
// their files and environment, LogReader serves their output, and Cleaner removes them. Accounts
// lets a root worker run each of them as its owner.
//
// A running process controls its own directory, so this package treats the contents as untrusted.
// It must not follow symlinks or block on FIFOs found there. Root owns the parent of each such directory.
// To reach anything deeper than its entries, use package dirtree, which skips other users' directories.
package workdir

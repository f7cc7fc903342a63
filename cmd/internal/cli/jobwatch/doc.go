// Package jobwatch provides what the commands about a job share. It finds the job that an argument names, waits
// for it, shows its status meanwhile, and reports its result and the files that it has left. It has no commands.
package jobwatch

// Package run implements "hearth run", which runs a shell command on the cluster once per input,
// like GNU parallel.
//
// It handles command templates and quoting, inputs, retries, the halt policy, output ordering, file
// transfer, the job log and the exit code. Package taskapp manages executors and reruns lost tasks,
// and the CLI defines the flags. Syntax either behaves as in GNU parallel or is rejected by name.
package run

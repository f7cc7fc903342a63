// Package logs implements `hearth logs`, which prints, follows and searches the output of a job. The submit commands
// use it for --follow.
package logs

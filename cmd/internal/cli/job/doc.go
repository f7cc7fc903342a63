// Package job implements the commands that submit, inspect and kill jobs.
package job

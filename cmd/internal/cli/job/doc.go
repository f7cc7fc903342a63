// Package job implements the commands that inspect or stop submitted jobs: job, why, wait, kill and usage.
package job

// Package download copies the files that a job's processes have left into a local directory. It trusts neither the
// names nor the sizes that it receives, because a job or its worker chooses them.
package download

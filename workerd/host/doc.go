// Package host detects the cores, memory and named resources that a worker can offer, taking cgroup
// limits into account, and measures the CPU time and memory that the machine uses.
package host

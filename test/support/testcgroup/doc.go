// Package testcgroup confines the processes of a test to child cgroups of its own, which stand in for a
// small host. It needs root and cgroup v1. The tests in a virtual machine cover v2.
package testcgroup

// Package chaos tests a cluster under load with random faults. It also needs the spark build tag
// and root; run it with "make chaos".
package chaos

// Package chaos tests a cluster under load with random faults. It also needs the spark build tag
// and root; run it with "make -C test/e2e chaos".
package chaos

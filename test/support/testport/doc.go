// Package testport keeps TCP ports for a whole test. The kernel may assign a closed port to any
// other test, and a client that redials it then reaches that test's server.
//
// A socket that is bound but not listening prevents that. It refuses connections, and a server
// with SO_REUSEADDR, as in Go and Java, can still listen on the port.
package testport

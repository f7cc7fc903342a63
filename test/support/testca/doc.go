// Package testca creates CAs and loopback certificates for tests.
package testca

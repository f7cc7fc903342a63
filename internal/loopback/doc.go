// Package loopback decides whether an address is a loopback address. Plaintext and unauthenticated
// access depend on that decision, so all packages share this definition. It also finds the account of a
// client on loopback.
package loopback

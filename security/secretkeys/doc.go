// Package secretkeys encrypts users' secrets with AES-256-GCM, under keys that the masters read from a
// file. See ADR 0034.
package secretkeys

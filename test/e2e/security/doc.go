// Package security tests TLS, tokens, the audit log and hostile clients.
package security

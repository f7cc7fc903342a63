// Package tlsconf builds mutual TLS configurations from a CA bundle, a certificate and a key, and
// reloads them when the files change.
//
// Every certificate carries an Identity: a cluster, a role and a name. The package verifies a
// peer's chain, revocation status and identity, with a distinct error for each failure. Package ca
// issues the certificates, and package rpc decides what each role may call.
package tlsconf

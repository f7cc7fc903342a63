// Package security has no code. Its packages hold the security policy that masters, workers and the CLI share:
//
//	ca          issues, renews and revokes certificates, and sets their lifetimes
//	tlsconf     builds TLS configurations, and verifies the identity of a peer
//	oidc        asks an OpenID Connect provider who somebody is
//	secretkeys  encrypts users' secrets
//	limit       bounds what a peer can take from a daemon
//
// Package rpc/auth decides what each role may call, and masterd/acl manages tokens. The threat model is in
// docs/concepts/security.md.
package security

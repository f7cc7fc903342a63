// Package ca implements the file-based certificate authority behind "hearth operator ca". It issues,
// renews and revokes role certificates, and rotates the CA without downtime.
//
// Daemons never need the CA key; they verify peers with package tlsconf. There are two kinds of
// directory, and all files have mode 0600:
//
//	CA     ca.pem  ca-key.pem  gossip.key  (during a rotation: ca-next-key.pem or ca-old-key.pem)
//	node   ca.pem  cert.pem  key.pem  gossip.key (except for clients)
package ca

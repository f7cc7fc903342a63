// Package keyfile parses gossip encryption keys, so that a client can check them without linking Serf.
package keyfile

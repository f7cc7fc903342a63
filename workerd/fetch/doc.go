// Package fetch downloads artifacts from URLs or the masters into a size-limited, content-addressed cache.
// Every file is verified against its SHA-256 digest before use.
package fetch

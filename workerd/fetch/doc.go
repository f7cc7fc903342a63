// Package fetch downloads artifacts from URLs or the masters into a size-limited, content-addressed cache.
// Every file is verified against its SHA-256 digest before use.
//
// An artifact is a file that a job needs, such as a jar. Its source is a URL, or the masters if the submitter
// has uploaded it. Launches that need the same file share one transfer, and a file is pinned, which keeps it in the
// cache, while a launch copies it.
package fetch

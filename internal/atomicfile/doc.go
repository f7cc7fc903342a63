// Package atomicfile replaces files atomically and durably. After a crash, a file holds
// either its old or its new content.
package atomicfile

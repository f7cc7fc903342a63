// Package httpserver holds what the HTTP servers of masters and workers have in common: the security headers, the
// defense against DNS rebinding, plain-text responses and pprof.
package httpserver

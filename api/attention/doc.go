// Package attention finds what is wrong with a cluster, for `hearth status`, `hearth worker list` and the web UI.
//
// It is pure and reads only views, so a finding contains nothing that the reader of the view may not see.
package attention

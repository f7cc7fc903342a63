// Package commandtree lets deploy/dist read the commands of hearth, from which it generates man pages
// and shell completions. Go lets only packages below cmd import cmd/internal/cli itself.
package commandtree

// Package timezone is the one parser of time zones. The C library, Python and Java silently use UTC for a zone that
// they do not know, so every zone passes through here before a process gets it.
//
// The binary embeds Go's copy of the IANA database. It supplies the spelling of the names, and the rules for hosts that
// lack them. Update it with `go generate` after an upgrade of Go.
package timezone

//go:generate sh -c "install -m 644 $GOROOT/lib/time/zoneinfo.zip ."

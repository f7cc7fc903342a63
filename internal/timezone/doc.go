// Package timezone is the one parser of time zones. The C library, Python and Java silently use UTC for a zone that
// they do not know, so every zone passes through here before a process gets it.
//
// The binary embeds the release of IANA's database that tools/python/tzdata.txt pins. It supplies the spelling of the
// names, and the rules for hosts that lack them. To update it, change that pin and run `go generate`.
package timezone

//go:generate sh -c "$(../../tools/install-python.sh tzdata)/bin/python ../../tools/time-zones.py zoneinfo.zip"

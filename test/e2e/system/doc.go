// Package system tests what needs root: firewalls, NAT, full disks, other users and systemd.
package system

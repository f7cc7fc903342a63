// Package install implements "hearth cluster install". [Run] checks a host, writes ordinary configuration files from
// its bundle, and starts its daemons. See ADR 0037.
package install

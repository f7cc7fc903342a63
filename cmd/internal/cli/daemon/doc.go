// Package daemon implements the commands that run masters, workers and their helper processes, and those that
// install, control or recover the daemons of this machine. They need Linux.
package daemon

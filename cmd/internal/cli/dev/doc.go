// Package dev implements the commands that start a cluster on this machine: dev and demo. They need Linux.
package dev

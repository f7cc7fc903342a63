// Package dev implements the commands that need no existing cluster: dev, demo and simulate.
package dev

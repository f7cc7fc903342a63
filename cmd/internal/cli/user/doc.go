// Package user implements the commands that decide who may use a cluster: user, group and operator token.
package user

// Package secret implements `hearth secret`, with which users store passwords for their jobs.
package secret

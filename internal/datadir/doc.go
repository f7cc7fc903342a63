// Package datadir creates, checks and locks private directories, such as a daemon's data directory
// or one that holds keys. It also checks their volumes for free space.
package datadir

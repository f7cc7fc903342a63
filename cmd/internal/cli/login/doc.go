// Package login implements the commands that store and choose a user's logins: login, logout, and cluster login,
// list, use and current.
package login

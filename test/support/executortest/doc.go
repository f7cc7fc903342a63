// Package executortest provides a fake executor and helpers for the tests of package taskapp and its
// sub-packages.
package executortest

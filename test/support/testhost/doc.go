// Package testhost simulates the host of a root worker for the tests of workerd's sub-packages. It has a
// name service with a few users, and prepares real directories for them. Most of it needs root.
package testhost

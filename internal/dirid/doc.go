// Package dirid tells a user's directory from another one that only has the same path on a worker.
//
// It compares inode numbers, because NFS preserves those, while each client chooses its own device number. It trusts
// only the file systems whose numbers are stable, so it may miss a difference, but does not invent one.
package dirid

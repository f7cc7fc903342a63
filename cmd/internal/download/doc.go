// Package download copies the files that a job's processes have left into a local directory. It trusts neither the
// names nor the sizes that it receives, because a job or its worker chooses them.
//
// A download consists of items, each of which is a single file or a Spark dataset. Save first transfers all items into
// hidden staging directories, then compares them with the local files, and only then renames them into place.
package download

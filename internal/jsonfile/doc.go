// Package jsonfile reads and writes small files of plain JSON. Unlike package statefile, it adds no checksum, so other
// programs can read the value directly.
package jsonfile

// Package powercut provides disks that lose their unsynced writes, as in a power failure. Killing a
// process cannot show a missing fsync, because the page cache survives it. Only tests import it.
//
// A disk is an ext4 file system on a loop device, backed by memory. It loses file data that was not
// synced, and changes to directories since the last fsync. It does not tear or reorder sector writes.
//
// On ext4, an fsync can commit the directory changes of the whole file system. To find a missing
// directory sync, cut the power immediately after the one operation that is being tested.
package powercut

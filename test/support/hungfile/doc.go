// Package hungfile creates files whose open and exec block in the kernel, as on a hung NFS mount. It
// uses file leases (fcntl(2)), which need no privileges. The kernel ends the block after
// fs.lease-break-time, which is 45 s by default.
package hungfile

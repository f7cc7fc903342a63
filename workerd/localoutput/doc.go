// Package localoutput deals with Spark applications that write their output to a local path such as
// /tmp/out. The driver commits the files that executors write, so it must see them. ShareDriversTemps
// arranges that on the driver's host. On other hosts, SharedDisks.java refuses the write.
package localoutput

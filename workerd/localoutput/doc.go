// Package localoutput deals with Spark applications that write their output to a local path such as
// /tmp/out. The driver commits the files that executors write, so it must see them. ShareDriversTemps
// arranges that on the driver's host. Elsewhere the files are stranded, and Finder reports them.
package localoutput

// Package sparkconf reads and writes Spark's configuration: properties files such as
// spark-defaults.conf, and lists of JVM options.
package sparkconf

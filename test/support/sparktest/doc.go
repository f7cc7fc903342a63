// Package sparktest lets tests play a Spark driver or spark-submit without a JVM. It builds the
// content of their messages as Spark 4.0 sends it, and decodes the messages of a master.
//
// The files in testdata are frames that unmodified Spark releases sent, in hexadecimal.
package sparktest

// Package masters tests failover, restarts, recovery and upgrades of masters.
package masters

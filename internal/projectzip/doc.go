// Package projectzip defines the zip file in which a user's directory travels with a job, and extracts it (ADR 0045).
package projectzip

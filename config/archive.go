package config

import (
	"path/filepath"
	"strings"
	"time"
)

// Archive configures the log archive. All masters need the same values.
type Archive struct {
	// Store is s3://BUCKET[/PREFIX] or a directory that all masters share. If it is empty, each master
	// has a copy in its data directory.
	Store      string
	S3Endpoint string
	// Retention is how long the logs of a process are kept after its exit.
	Retention time.Duration
	// UserQuotaMiB limits the compressed logs of one user. Zero means no limit.
	UserQuotaMiB int64
}

// DefaultArchive returns the defaults of the log archive.
func DefaultArchive() Archive {
	return Archive{S3Endpoint: "https://s3.amazonaws.com", Retention: 7 * 24 * time.Hour, UserQuotaMiB: 2 << 10}
}

// Bucket splits Store. bucket is empty unless Store names one. A prefix ends with a slash.
func (a Archive) Bucket() (bucket, prefix string) {
	if path, ok := strings.CutPrefix(a.Store, "s3://"); ok {
		bucket, prefix, _ = strings.Cut(strings.TrimRight(path, "/")+"/", "/")
	}
	return bucket, prefix
}

func archiveKeys(a *Archive) []key {
	return []key{
		{
			section: "archive", name: "store", value: stringValue(&a.Store),
			usage: "s3://BUCKET/PREFIX, or a directory that all masters share, for archived logs " +
				"(default: a copy in each master's data directory)",
		},
		{
			section: "archive", name: "s3_endpoint", value: stringValue(&a.S3Endpoint),
			usage: "URL of the S3 service for archived logs, if that is not AWS",
		},
		{
			section: "archive", name: "retention",
			value: durationValue(&a.Retention, time.Minute, maxRetention),
			usage: "how long the archived logs of a process are kept after its exit; raise it together with the " +
				"setting history_retention",
		},
		{
			section: "archive", name: "user_quota", value: memoryValue(&a.UserQuotaMiB),
			usage: "compressed size above which a user's oldest archived logs are deleted; raise it if logs " +
				"disappear before their retention ends; 0 means unlimited",
		},
	}
}

func (v *validator) archive(a Archive) {
	if bucket, _ := a.Bucket(); a.Store != "" && bucket == "" && !filepath.IsAbs(a.Store) {
		v.bad("archive.store", a.Store, "must be s3://BUCKET/PREFIX or an absolute path")
	}
	if _, ok := parseOrigin(a.S3Endpoint); !ok {
		v.bad("archive.s3_endpoint", a.S3Endpoint, "must be http[s]://HOST[:PORT]")
	}
}

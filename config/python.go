package config

import (
	"errors"
	"net/url"
	"path/filepath"
)

// WorkerPython configures the Python environments of a worker.
type WorkerPython struct {
	// UV is the path of uv. By default, the worker searches its PATH.
	UV string
	// Index is the URL of a package index, or an absolute directory of wheels.
	Index string
	// CacheMiB is the size above which unused environments and downloads are removed.
	CacheMiB int64
	// SparkPackages makes the worker add the packages that PySpark needs to the Python of Spark work.
	SparkPackages bool
}

func pythonKeys(p *WorkerPython) []key {
	setIndex := func(text string) error {
		u, err := url.Parse(text)
		switch {
		case text == "" || filepath.IsAbs(text):
		case err != nil || u.Host == "" || !isHTTP(u):
			return errors.New("must be an http or https URL, or an absolute directory")
		case u.User != nil:
			return errors.New("must not contain a password or token, which would appear on command lines; " +
				"use a netrc file")
		}
		p.Index = text
		return nil
	}
	return []key{
		{
			section: "worker", name: "uv",
			usage: "absolute path of uv, which builds Python environments, if it is not on the worker's PATH",
			value: stringValue(&p.UV),
		},
		{
			section: "worker", name: "python_index",
			usage: "URL of a Python package index, or a directory of wheels, for hosts that cannot reach PyPI",
			value: scalarValue("string", setIndex, func() string { return p.Index }),
		},
		{
			section: "worker", name: "python_cache",
			usage: "disk space for unused Python environments, of which the least recently used go first; lower it " +
				"on a small disk",
			value: memoryValue(&p.CacheMiB),
		},
		{
			section: "worker", name: "pyspark_packages",
			usage: "install pandas, PyArrow, NumPy and gRPC for Spark work that lacks them; turn it off if you " +
				"manage the hosts' Python packages yourself",
			value: boolValue(&p.SparkPackages),
		},
	}
}

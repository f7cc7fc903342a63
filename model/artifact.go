package model

import (
	"fmt"
	"net/url"
	"path"
)

// Artifact is a file that a worker downloads into the directory of a process before starting it.
// Workers cache artifacts by digest.
type Artifact struct {
	// URL is http, https or file (a path on the worker). It is empty for a file that the submitter has
	// uploaded to the masters. Display it only through RedactURL.
	URL    string
	SHA256 string // lower-case hexadecimal
	Name   string // relative path in the process's directory, clean, no ".."
	// Executable sets the file's execute permission.
	Executable bool
}

// Uploaded reports whether the masters store the file.
func (a Artifact) Uploaded() bool { return a.URL == "" }

// Upload identifies a file that the masters store. The owner is part of the key, so knowing a digest
// gives no access to another user's file.
type Upload struct {
	Owner  string // the QualifiedName of the principal that uploaded it
	SHA256 string // lower-case hexadecimal
}

// ValidateURL validates the URL of an artifact that is not uploaded. Errors wrap ErrInvalid.
func (a Artifact) ValidateURL() error {
	u, err := url.Parse(a.URL)
	switch {
	case err != nil:
		return fmt.Errorf("%w: artifact %q: not a URL: %w", ErrInvalid, a.Name, RedactURLError(err))
	case u.Scheme == "file":
		if u.Host != "" || !path.IsAbs(u.Path) {
			return fmt.Errorf("%w: artifact %s: a file URL must be file:///absolute/path", ErrInvalid, RedactURL(a.URL))
		}
	case u.Scheme != "http" && u.Scheme != "https":
		return fmt.Errorf("%w: artifact %s: the scheme must be http, https or file", ErrInvalid, RedactURL(a.URL))
	case u.Host == "":
		return fmt.Errorf("%w: artifact %s: URL has no host", ErrInvalid, RedactURL(a.URL))
	}
	if u.User != nil {
		return fmt.Errorf("%w: artifact %s: URL must not contain a user or password, "+
			"which masters would store unencrypted; serve the file without authentication (its digest is verified)",
			ErrInvalid, RedactURL(a.URL))
	}
	return nil
}

func (a Artifact) validate() error {
	if !a.Uploaded() {
		if err := a.ValidateURL(); err != nil {
			return err
		}
	}
	if err := ValidDigest(a.SHA256); err != nil {
		return fmt.Errorf("artifact %q: %w", a.Name, err)
	}
	return File{Name: a.Name}.validate()
}

// validateInputs validates the files and artifacts of one directory.
func validateInputs(files []File, artifacts []Artifact) (errs []error) {
	if len(artifacts) > MaxArtifacts {
		errs = append(errs, fmt.Errorf("%w: artifacts: %d, the limit is %d", ErrInvalid, len(artifacts), MaxArtifacts))
	}
	names := make(map[string]bool)
	unique := func(name, format string) {
		if names[name] {
			errs = append(errs, fmt.Errorf("%w: "+format, ErrInvalid, name))
		}
		names[name] = true
	}
	for _, f := range files {
		errs = append(errs, f.validate())
		unique(f.Name, "file %q: duplicate name")
	}
	for _, a := range artifacts {
		errs = append(errs, a.validate())
		unique(a.Name, "artifact %q: duplicate file name")
	}
	return errs
}

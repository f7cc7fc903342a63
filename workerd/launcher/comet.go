//go:build linux

package launcher

import (
	"archive/zip"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"

	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/comet"
	"github.com/hearthd/hearth/spark/launch"
	"github.com/hearthd/hearth/wire"
	"github.com/hearthd/hearth/workerd/jobfile"
)

// cometsDir has one directory, named after the pinned release. Unlike a file in the download cache, it never expires,
// and every user can read it.
const cometsDir = "comet"

func (l *Launcher) cometDir() string { return filepath.Join(l.Dir.Path(), cometsDir, comet.Version) }

// hasComet reports whether InstallComet has finished. The jar is the last file that it writes.
func (l *Launcher) hasComet() bool {
	_, err := os.Stat(filepath.Join(l.cometDir(), comet.JarName))
	return err == nil
}

// CanRunComet reports whether one of the installations can run the pinned Comet.
func (s Spark) CanRunComet() bool {
	for _, in := range s.Installed {
		if in.WhyNoComet() == "" {
			return true
		}
	}
	return false
}

// MissingComet returns the file that must be passed to InstallComet before lr starts, if any.
func (l *Launcher) MissingComet(lr *wire.LaunchRequest) (jar model.Artifact, missing bool) {
	if !launch.WantsComet(&lr.Spec) || l.hasComet() {
		return jar, false
	}
	in, err := l.Spark.Select(lr.Spec.Require)
	if err != nil || in.WhyNoComet() != "" { // Prepare reports both
		return jar, false
	}
	jar = model.Artifact{Name: comet.JarName, SHA256: comet.SHA256, URL: comet.URL(l.Spark.MavenRepository)}
	if _, err := os.Stat(in.LocalCometJar()); err == nil {
		jar.URL = (&url.URL{Scheme: "file", Path: in.LocalCometJar()}).String()
	}
	return jar, true
}

// InstallComet copies the verified jar, and removes other releases. It also unpacks the native library, because every
// JVM would otherwise write its own copy of 150 MB. Concurrent calls take turns.
func (l *Launcher) InstallComet(jar string) error {
	l.installingComet.Lock()
	defer l.installingComet.Unlock()
	if l.hasComet() {
		return nil
	}
	file, err := os.Open(jar)
	if err != nil {
		return err
	}
	defer file.Close()
	entries, err := zip.OpenReader(jar)
	if err != nil {
		return err
	}
	defer func() { _ = entries.Close() }()
	library, err := entries.Open(comet.LibraryEntry())
	if err != nil {
		return err
	}
	defer func() { _ = library.Close() }()
	keepNone := func(string) bool { return false }
	dir := l.cometDir()
	err = errors.Join(jobfile.RemoveBut(l.Dir.Root(), cometsDir, keepNone), l.Accounts.MkdirTrusted(dir))
	if err == nil {
		err = publish(library, filepath.Join(dir, comet.LibraryName))
	}
	if err == nil {
		err = publish(file, filepath.Join(dir, comet.JarName))
	}
	if err != nil {
		return fmt.Errorf("install Comet: %w", err)
	}
	return nil
}

// publish writes a file that every user can read and none can change. A JVM crashes on a truncated library or class
// cache, so the file is on disk before it gets its name.
func publish(content io.Reader, path string) error {
	dst, err := os.CreateTemp(filepath.Dir(path), "new")
	if err != nil {
		return err
	}
	_, err = io.Copy(dst, content)
	if err := errors.Join(err, dst.Chmod(0o444), dst.Sync(), dst.Close()); err != nil {
		return err
	}
	return os.Rename(dst.Name(), path)
}

//go:build linux

package launcher

import (
	"archive/zip"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/model"
	"github.com/hearthd/hearth/spark/sparkconf"
)

// returnKeytabs puts a project's keytabs back into a Spark driver's copy of the archive, from which its executors get
// the project. The submitter has sent them apart, so that the leader could encrypt them. projectzip.Extract must have
// checked the archive.
func returnKeytabs(dir string, spec *model.ProcessSpec) error {
	sent := sparkconf.SentFiles(spec) // executors get these in any case
	keytabs := slices.DeleteFunc(slices.Clone(spec.Files), func(f model.File) bool {
		return !f.IsKeytab() || slices.Contains(sent, f.Name)
	})
	if len(keytabs) == 0 {
		return nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	old, err := root.Open(projectzip.Name)
	if err != nil {
		return err
	}
	defer func() { _ = old.Close() }()
	info, err := old.Stat()
	if err != nil {
		return err
	}
	archive, err := zip.NewReader(old, info.Size())
	if err != nil {
		return err
	}
	if err := root.Remove(projectzip.Name); err != nil { // it is a hard link, which other processes share
		return err
	}
	out, err := root.OpenFile(projectzip.Name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	// RemoveArtifacts recognizes the archive by its time.
	return errors.Join(writeWithFiles(zip.NewWriter(out), archive.File, keytabs), out.Close(),
		root.Chtimes(projectzip.Name, time.Time{}, info.ModTime()))
}

// writeWithFiles adds the files before the last entry, which tells a UDF that Spark has extracted all others.
func writeWithFiles(w *zip.Writer, entries []*zip.File, files []model.File) error {
	for i, entry := range entries {
		if i == len(entries)-1 {
			if err := addFiles(w, files); err != nil {
				return err
			}
		}
		if slices.ContainsFunc(files, func(f model.File) bool { return f.Name == entry.Name }) {
			continue
		}
		if err := copyEntry(w, entry); err != nil {
			return err
		}
	}
	return w.Close()
}

// copyEntry is Writer.Copy, which refuses a directory that was compressed.
func copyEntry(w *zip.Writer, entry *zip.File) error {
	if !entry.FileInfo().IsDir() {
		return w.Copy(entry)
	}
	_, err := w.CreateHeader(new(entry.FileHeader))
	return err
}

func addFiles(w *zip.Writer, files []model.File) error {
	for _, f := range files {
		header := &zip.FileHeader{Name: f.Name, Method: zip.Deflate}
		header.SetMode(0o600)
		content, err := w.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := content.Write(f.Data); err != nil {
			return err
		}
	}
	return nil
}

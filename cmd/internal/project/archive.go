package project

import (
	"archive/zip"
	"bufio"
	_ "embed" // for go:embed
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/flate"

	"github.com/hearthd/hearth/internal/projectzip"
	"github.com/hearthd/hearth/internal/usertext"
)

//go:embed sitecustomize.py
var siteCustomize string

//go:embed changes.py
var changesModule string

// The files that Hearth adds to the archive.
const (
	siteDir    = projectzip.SupportDir + "/site" // like site-packages
	scriptsDir = projectzip.SupportDir + "/bin"
	rootsFile  = projectzip.SupportDir + "/roots" // a line for each entry of sys.path, for sitecustomize.py
)

// Archive describes the zip file of a project.
type Archive struct {
	Rules    *Rules
	Listing  Listing
	Packages []Package
	// Roots are directories of the project from which Python imports, such as that of the job's script. Write adds
	// those of the packages. The project's own directory and src need no entry, but come after all libraries.
	Roots []string
	// Apart names the files of Listing that are sent outside the zip file.
	Apart []string
}

// Write creates the zip file. The same contents give the same bytes, so that masters, workers and notebooks recognize
// a project that has not changed.
func (a *Archive) Write(location string) (err error) {
	file, err := os.OpenFile(location, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	buffered := bufio.NewWriterSize(file, bufferBytes)
	w := newZipWriter(buffered)
	defer func() { err = errors.Join(err, w.out.Close(), buffered.Flush(), file.Close()) }()
	for _, name := range a.Listing.sentNames() {
		if slices.Contains(a.Apart, name) {
			continue
		}
		if err := w.addFrom(localDir(a.Rules.dir), name, name); err != nil {
			return err
		}
	}
	for _, p := range a.Packages {
		if err := a.addPackage(w, p); err != nil {
			return err
		}
	}
	return errors.Join(
		w.addText(rootsFile, 0o600, strings.Join(a.Roots, "\n")),
		w.addText(projectzip.LeftOutFile, 0o600, strings.Join(a.leftOutNames(), "\n")),
		w.addText(projectzip.SupportDir+"/sitecustomize.py", 0o600, siteCustomize),
		w.addText(projectzip.SupportDir+"/_hearth_changes.py", 0o600, changesModule), // it must be the last
	)
}

func (a *Archive) addRoot(dir string) {
	if !slices.Contains(a.Roots, dir) {
		a.Roots = append(a.Roots, dir)
	}
}

// localDir is os.DirFS with the cheaper open.
type localDir string

func (d localDir) Open(name string) (fs.File, error) { return open(filepath.Join(string(d), name)) }

const (
	bufferBytes = 64 << 10
	// compressionLevel makes source code 2 to 10% larger than the standard library's default, in under a third of the
	// time. Lower levels save little more time, and each edit uploads the whole archive.
	compressionLevel = 4
)

// zipWriter writes each name once, after its parents, and with a fixed time.
type zipWriter struct {
	out     *zip.Writer
	written map[string]bool
	buffer  []byte
}

// newZipWriter does not use the standard library's compressor, which clears 640 KiB of tables for each file.
func newZipWriter(out io.Writer) *zipWriter {
	w := &zipWriter{out: zip.NewWriter(out), written: map[string]bool{"./": true}, buffer: make([]byte, bufferBytes)}
	compressor, err := flate.NewWriter(nil, compressionLevel)
	w.out.RegisterCompressor(zip.Deflate, func(out io.Writer) (io.WriteCloser, error) {
		compressor.Reset(out)
		return compressor, err
	})
	return w
}

// addFrom copies a file, or creates a directory if name ends with a slash.
func (w *zipWriter) addFrom(source fs.FS, sourceName, name string) error {
	if strings.HasSuffix(name, "/") {
		return w.addText(name, fs.ModeDir|0o700, "")
	}
	in, err := source.Open(sourceName)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	mode := 0o600 | info.Mode()&0o100
	if !IsNotebook(name) {
		return w.add(name, mode, in)
	}
	if info.Size() > MaxNotebookBytes {
		return fmt.Errorf("%s: %w", name, usertext.TooLargeError{Limit: MaxNotebookBytes})
	}
	notebook, err := io.ReadAll(in)
	if err != nil {
		return err
	}
	cleared, ok := WithoutOutputs(notebook)
	if !ok { // a wheel's copy of a file that Rules.MarkBrokenNotebooks has reported
		return nil
	}
	return w.addText(name, mode, string(cleared))
}

func (w *zipWriter) addText(name string, mode fs.FileMode, text string) error {
	return w.add(name, mode, strings.NewReader(text))
}

func (w *zipWriter) add(name string, mode fs.FileMode, content io.Reader) error {
	if w.written[name] {
		return nil
	}
	w.written[name] = true
	parent := path.Dir(strings.TrimSuffix(name, "/"))
	if err := w.addText(parent+"/", fs.ModeDir|0o700, ""); err != nil {
		return err
	}
	header := &zip.FileHeader{Name: name, Method: zip.Deflate, Modified: time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)}
	header.SetMode(mode)
	out, err := w.out.CreateHeader(header)
	if err == nil {
		// The struct hides a file's WriteTo, which would allocate its own buffer.
		_, err = io.CopyBuffer(out, struct{ io.Reader }{content}, w.buffer)
	}
	return err
}

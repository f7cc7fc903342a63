package submit

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/cmd/internal/cli/jobwatch"
	"github.com/hearthd/hearth/cmd/internal/project"
	"github.com/hearthd/hearth/internal/safetext"
	"github.com/hearthd/hearth/model"
)

// maxInlineBytes limits the files inside a spec. It leaves room for the rest of the spec.
const maxInlineBytes = model.MaxSpecBytes / 2

// maxKeytabBytes is a separate limit for the keytabs inside a spec, because the leader does not encrypt uploads.
const maxKeytabBytes = model.MaxSecretBytes

// LocalFiles collects the local files of a submission. Small files travel in the spec, and the others
// are uploaded to the masters first.
type LocalFiles struct {
	Inline      []model.File
	inlineBytes int64
	keytabBytes int64
	Artifacts   []model.Artifact
	Uploads     []client.LocalFile
}

// addFlags adds the values of --file.
func (l *LocalFiles) addFlags(list []string) error {
	for _, f := range list {
		if err := l.Add(splitFileFlag(f)); err != nil {
			return fmt.Errorf("--file %q: %w", f, err)
		}
	}
	return nil
}

// splitFileFlag splits PATH[:NAME].
func splitFileFlag(value string) (path, name string) {
	path, name, ok := CutAfterPath(value, ":")
	if !ok {
		name = filepath.Base(path)
	}
	return path, name
}

// CutAfterPath splits PATH[separator NAME] after the longest path that exists, or else at the first separator.
func CutAfterPath(value, separator string) (path, name string, found bool) {
	for end := len(value); end > 0; end = strings.LastIndex(value[:end], separator) {
		if Exists(value[:end]) {
			name, found = strings.CutPrefix(value[end:], separator)
			return value[:end], name, found
		}
	}
	return strings.Cut(value, separator)
}

// Exists reports whether path leads to a file or a directory.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// Add adds the file at path under the given name. It ignores an exact duplicate. Spec validation
// rejects different files with one name.
func (l *LocalFiles) Add(path, name string) error {
	file, err := client.HashFile(path)
	if err != nil {
		return err
	}
	if l.has(name, file) {
		return nil
	}
	used, limit := &l.inlineBytes, int64(maxInlineBytes)
	if project.IsKeytabFile(path) {
		used, limit = &l.keytabBytes, maxKeytabBytes
	}
	if *used+file.Size > limit {
		l.Artifacts, l.Uploads = append(l.Artifacts, file.Artifact(name)), append(l.Uploads, file)
		return nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(path)
	l.Inline = append(l.Inline, model.File{Name: name, Mode: uint32(info.Mode().Perm()), Data: data})
	*used += file.Size
	return err
}

func (l *LocalFiles) has(name string, file client.LocalFile) bool {
	return slices.Contains(l.Artifacts, file.Artifact(name)) || slices.ContainsFunc(l.Inline, func(f model.File) bool {
		return f.Name == name && fmt.Sprintf("%x", sha256.Sum256(f.Data)) == file.SHA256
	})
}

// upload sends the job's wheels and its other large files.
func (f *WorkFlags) upload(ctx context.Context, c *client.Client, out io.Writer) error {
	if err := f.Local.upload(ctx, c, out); err != nil {
		return err
	}
	return f.Python.upload(ctx, c, out) // last, because it removes the temporary files
}

// upload sends the large files that the masters lack, and shows its progress on out.
func (l *LocalFiles) upload(ctx context.Context, c *client.Client, out io.Writer) error {
	out = cmdutil.Verbatim(out)
	terminal := jobwatch.IsTerminal(out)
	for _, file := range l.Uploads {
		if project.IsKeytabFile(file.Path) {
			_, _ = fmt.Fprintf(out, "hearth: warning: the keytab %s is stored unencrypted, because the job's keytabs "+
				"exceed %d KiB; export one with only the job's principal\n",
				safetext.Line(file.Path), maxKeytabBytes>>10)
		}
		p := uploadProgress{out: out, terminal: terminal, file: file}
		err := c.Upload(ctx, file, p.update)
		p.close()
		if err != nil {
			return err
		}
	}
	return nil
}

const progressInterval = 10 * time.Second

// uploadProgress prints a line when a file starts to be sent, and draws a bar on a terminal. Elsewhere,
// it prints another line every progressInterval.
type uploadProgress struct {
	out      io.Writer
	terminal bool
	file     client.LocalFile

	printed time.Time // zero until the first line
	box     *mpb.Progress
	bar     *mpb.Bar
}

func (p *uploadProgress) update(sent int64) {
	if p.printed.IsZero() {
		p.printed = time.Now()
		name := filepath.Base(p.file.Path)
		_, _ = fmt.Fprintf(p.out, "hearth: uploading %s (% .1f)\n", name, decor.SizeB1024(p.file.Size))
		if p.terminal {
			p.box = mpb.New(mpb.WithOutput(p.out), mpb.WithWidth(40), mpb.WithAutoRefresh())
			// A bar that starts without a total never completes by itself, so a retry can rewind it.
			p.bar = p.box.AddBar(0, mpb.AppendDecorators(decor.CountersKibiByte("% .1f / % .1f "), decor.Percentage()))
			p.bar.SetTotal(p.file.Size, false)
		}
	}
	if p.bar != nil {
		p.bar.SetCurrent(sent)
	} else if time.Since(p.printed) >= progressInterval {
		p.printed = time.Now()
		_, _ = fmt.Fprintf(p.out, "hearth: uploaded % .1f of % .1f\n",
			decor.SizeB1024(sent), decor.SizeB1024(p.file.Size))
	}
}

func (p *uploadProgress) close() {
	if p.bar != nil {
		p.bar.Abort(true)
		p.box.Wait()
	}
}

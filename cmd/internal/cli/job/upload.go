package job

import (
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/vbauerster/mpb/v8"
	"github.com/vbauerster/mpb/v8/decor"

	"github.com/hearthd/hearth/client"
	"github.com/hearthd/hearth/cmd/internal/cli/cmdutil"
	"github.com/hearthd/hearth/model"
)

// maxInlineBytes limits the files inside a spec. It leaves room for the rest of the spec.
const maxInlineBytes = model.MaxSpecBytes / 2

// localFiles collects the local files of a submission. Small files travel in the spec, and the others
// are uploaded to the masters first.
type localFiles struct {
	inline      []model.File
	inlineBytes int64
	artifacts   []model.Artifact
	uploads     []client.LocalFile
}

// addFlags adds the values of --file.
func (l *localFiles) addFlags(list []string) error {
	for _, f := range list {
		if err := l.add(splitFileFlag(f)); err != nil {
			return fmt.Errorf("--file %q: %w", f, err)
		}
	}
	return nil
}

// splitFileFlag splits PATH[:NAME].
func splitFileFlag(value string) (path, name string) {
	path, name, ok := cutAfterPath(value, ":")
	if !ok {
		name = filepath.Base(path)
	}
	return path, name
}

// add adds the file at path under the given name. It ignores an exact duplicate. Spec validation
// rejects different files with one name.
func (l *localFiles) add(path, name string) error {
	file, err := client.HashFile(path)
	if err != nil {
		return err
	}
	if l.has(name, file) {
		return nil
	}
	if l.inlineBytes+file.Size > maxInlineBytes {
		l.artifacts, l.uploads = append(l.artifacts, file.Artifact(name)), append(l.uploads, file)
		return nil
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	data, err := os.ReadFile(path)
	l.inline = append(l.inline, model.File{Name: name, Mode: uint32(info.Mode().Perm()), Data: data})
	l.inlineBytes += file.Size
	return err
}

func (l *localFiles) has(name string, file client.LocalFile) bool {
	return slices.Contains(l.artifacts, file.Artifact(name)) || slices.ContainsFunc(l.inline, func(f model.File) bool {
		return f.Name == name && fmt.Sprintf("%x", sha256.Sum256(f.Data)) == file.SHA256
	})
}

// upload sends the job's wheels and its other large files.
func (f *workFlags) upload(ctx context.Context, c *client.Client, out io.Writer) error {
	if err := f.local.upload(ctx, c, out); err != nil {
		return err
	}
	return f.python.upload(ctx, c, out) // last, because it removes the temporary files
}

// upload sends the large files that the masters lack, and shows its progress on out.
func (l *localFiles) upload(ctx context.Context, c *client.Client, out io.Writer) error {
	out = cmdutil.Verbatim(out)
	terminal := isTerminal(out)
	for _, file := range l.uploads {
		p := uploadProgress{out: out, terminal: terminal, file: file}
		err := c.Upload(ctx, file, p.update)
		p.close()
		if err != nil {
			return err
		}
	}
	return nil
}

// uploadProgress prints a line when a file starts to be sent, and draws a bar on a terminal.
type uploadProgress struct {
	out      io.Writer
	terminal bool
	file     client.LocalFile

	started bool
	box     *mpb.Progress
	bar     *mpb.Bar
}

func (p *uploadProgress) update(sent int64) {
	if !p.started {
		p.started = true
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
	}
}

func (p *uploadProgress) close() {
	if p.bar != nil {
		p.bar.Abort(true)
		p.box.Wait()
	}
}

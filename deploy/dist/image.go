package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/pem"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// The image's user. It is referenced by UID, so that runtimes need no name lookup.
const (
	imageUser = "hearth"
	imageUID  = 7070
	imageHome = "/var/lib/hearth"
)

// image holds the inputs of an image build.
type image struct {
	version  string
	arch     string
	binary   string
	licenses string // path of the third-party licenses
	at       time.Time
}

// ports returns the default ports of a master, and the usual one of Spark Connect.
func ports() []string {
	return []string{
		"6066/tcp", "7070/tcp", "7071/tcp", "7072/tcp", "7072/udp", "7077/tcp", "8080/tcp", "8090/tcp", "15002/tcp",
	}
}

// writeImage writes an OCI archive to path.
func writeImage(path string, im image) error {
	if im.version == "" || im.arch == "" || im.binary == "" || im.licenses == "" {
		return errUsage
	}
	root, err := im.root()
	if err != nil {
		return err
	}
	oci, err := im.ociTarball(root)
	if err != nil {
		return err
	}
	return writeFile(path, oci)
}

// publicCAs returns Mozilla's root certificates as PEM. A master needs them for S3 and notifications. It omits
// those with constraints, which PEM cannot express.
func publicCAs() []byte {
	out := []byte("# The root certificates of Mozilla's NSS, under the Mozilla Public License 2.0.\n")
	for root := range bundle.Roots() {
		if root.Constraint == nil {
			out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return out
}

// root builds the only layer: the binary, its licenses, public CAs, a user and a data directory.
func (im image) root() ([]byte, error) {
	binary, err := os.ReadFile(filepath.Clean(im.binary))
	if err != nil {
		return nil, fmt.Errorf("read binary: %w", err)
	}
	licenses, err := os.ReadFile(filepath.Clean(im.licenses))
	if err != nil {
		return nil, fmt.Errorf("read licenses: %w", err)
	}
	id := strconv.Itoa(imageUID)
	t := newTarWriter(im.at)
	t.file("THIRD-PARTY-LICENSES", 0o644, licenses)
	t.dir("etc/", 0o755, 0)
	t.file("etc/group", 0o644, []byte("root:x:0:\n"+imageUser+":x:"+id+":\n"))
	t.file("etc/passwd", 0o644, []byte("root:x:0:0:root:/:/nologin\n"+
		imageUser+":x:"+id+":"+id+":Hearth:"+imageHome+":/nologin\n"))
	t.dir("etc/ssl/", 0o755, 0)
	t.dir("etc/ssl/certs/", 0o755, 0)
	t.file("etc/ssl/certs/ca-certificates.crt", 0o644, publicCAs())
	t.dir("tmp/", 0o1777, 0)
	t.dir("usr/", 0o755, 0)
	t.dir("usr/bin/", 0o755, 0)
	t.file("usr/bin/hearth", 0o755, binary)
	t.dir("var/", 0o755, 0)
	t.dir("var/lib/", 0o755, 0)
	t.dir("var/lib/hearth/", 0o700, imageUID)
	return t.bytes()
}

// build returns an image with root as its only layer.
func (im image) build(root []byte) (v1.Image, error) {
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(root)), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer),
		tarball.WithCompressionLevel(gzip.DefaultCompression), tarball.WithCompressedCaching)
	if err != nil {
		return nil, err
	}
	base, err := mutate.ConfigFile(empty.Image, im.config())
	if err != nil {
		return nil, err
	}
	base = mutate.ConfigMediaType(mutate.MediaType(base, types.OCIManifestSchema1), types.OCIConfigJSON)
	history := v1.History{Created: v1.Time{Time: im.at}, CreatedBy: "make -C deploy package"}
	return mutate.Append(base, mutate.Addendum{Layer: layer, History: history})
}

// ociTarball returns the image as a tar file in the OCI image layout.
func (im image) ociTarball(root []byte) ([]byte, error) {
	img, err := im.build(root)
	if err != nil {
		return nil, fmt.Errorf("build image: %w", err)
	}
	dir, err := os.MkdirTemp("", "hearth-image-")
	if err != nil {
		return nil, err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	tag := strings.ReplaceAll(im.version, "+", "-") // a tag cannot have the plus sign of "+dirty"
	index := mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: img, Descriptor: v1.Descriptor{
		Platform: im.config().Platform(),
		Annotations: map[string]string{
			"org.opencontainers.image.ref.name": tag,
			"io.containerd.image.name":          "hearth:" + tag,
		},
	}})
	if _, err := layout.Write(dir, index); err != nil {
		return nil, fmt.Errorf("write image layout: %w", err)
	}
	// tar.Writer.AddFS would record real timestamps and owners, which are not reproducible.
	t, files := newTarWriter(im.at), os.DirFS(dir)
	err = fs.WalkDir(files, ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		if d.IsDir() {
			t.dir(name+"/", 0o755, 0)
			return nil
		}
		data, err := fs.ReadFile(files, name)
		t.file(name, 0o644, data)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("pack image layout: %w", err)
	}
	return t.bytes()
}

func (im image) config() *v1.ConfigFile {
	c := &v1.ConfigFile{
		Created:      v1.Time{Time: im.at},
		Architecture: im.arch,
		OS:           "linux",
		RootFS:       v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:         fmt.Sprintf("%d:%d", imageUID, imageUID),
			ExposedPorts: map[string]struct{}{},
			Env:          []string{"PATH=/usr/bin"},
			Entrypoint:   []string{"/usr/bin/hearth"},
			Cmd:          []string{"--help"},
			Volumes:      map[string]struct{}{imageHome: {}},
			WorkingDir:   imageHome,
			StopSignal:   "SIGTERM",
			Labels:       im.labels(),
		},
	}
	for _, p := range ports() {
		c.Config.ExposedPorts[p] = struct{}{}
	}
	return c
}

func (im image) labels() map[string]string {
	return map[string]string{
		"org.opencontainers.image.title":    "hearth",
		"org.opencontainers.image.version":  im.version,
		"org.opencontainers.image.licenses": "Apache-2.0",
		"org.opencontainers.image.source":   "https://github.com/hearthd/hearth",
	}
}

// tarWriter builds a tar file in which all entries have the same timestamp. Errors are sticky.
type tarWriter struct {
	buf bytes.Buffer
	w   *tar.Writer
	at  time.Time
	err error
}

func newTarWriter(at time.Time) *tarWriter {
	t := &tarWriter{at: at}
	t.w = tar.NewWriter(&t.buf)
	return t
}

func (t *tarWriter) dir(name string, mode int64, uid int) {
	t.add(tar.Header{Typeflag: tar.TypeDir, Name: name, Mode: mode, Uid: uid, Gid: uid}, nil)
}

func (t *tarWriter) file(name string, mode int64, data []byte) {
	t.add(tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, Size: int64(len(data))}, data)
}

func (t *tarWriter) add(h tar.Header, data []byte) {
	if t.err != nil {
		return
	}
	h.ModTime, h.Format = t.at, tar.FormatUSTAR
	t.err = t.w.WriteHeader(&h)
	if t.err == nil {
		_, t.err = t.w.Write(data)
	}
}

func (t *tarWriter) bytes() ([]byte, error) {
	if t.err == nil {
		t.err = t.w.Close()
	}
	return t.buf.Bytes(), t.err
}

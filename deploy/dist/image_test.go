package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

type entry struct {
	Mode int64
	UID  int
	Time int64
}

// untar reads a tarball into its entries and the contents of its files.
func untar(t *testing.T, data []byte) (map[string]entry, map[string][]byte) {
	t.Helper()
	entries, files := map[string]entry{}, map[string][]byte{}
	for r := tar.NewReader(bytes.NewReader(data)); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return entries, files
		}
		if err != nil {
			t.Fatal(err)
		}
		entries[h.Name] = entry{h.Mode, h.Uid, h.ModTime.Unix()}
		if h.Typeflag == tar.TypeReg {
			if files[h.Name], err = io.ReadAll(r); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// buildImage builds an image with a placeholder binary and returns its archive.
func buildImage(t *testing.T, at time.Time) []byte {
	t.Helper()
	dir := t.TempDir()
	binary := filepath.Join(dir, "hearth")
	if err := os.WriteFile(binary, []byte("the program"), 0o700); err != nil {
		t.Fatal(err)
	}
	out := filepath.Join(dir, "out")
	if err := writeImage(out, image{version: "1.2.3+dirty", arch: "arm64", binary: binary, licenses: binary, at: at}); err != nil {
		t.Fatal(err)
	}
	archive, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	return archive
}

// blob returns the blob that d refers to, after checking its digest and size.
func blob(t *testing.T, files map[string][]byte, d v1.Descriptor, into any) []byte {
	t.Helper()
	data := files["blobs/"+strings.ReplaceAll(d.Digest.String(), ":", "/")]
	if data == nil || digest(data) != d.Digest.String() || int64(len(data)) != d.Size {
		t.Fatalf("descriptor %+v leads to %d bytes with the digest %s", d, len(data), digest(data))
	}
	if into != nil {
		if err := json.Unmarshal(data, into); err != nil {
			t.Fatal(err)
		}
	}
	return data
}

// manifests returns the index of an OCI archive, and the manifest of its only image, which has one layer.
func manifests(t *testing.T, files map[string][]byte) (v1.IndexManifest, v1.Manifest) {
	t.Helper()
	var top v1.IndexManifest
	if err := json.Unmarshal(files["index.json"], &top); err != nil || len(top.Manifests) != 1 {
		t.Fatalf("index %+v, %v", top, err)
	}
	var m v1.Manifest
	blob(t, files, top.Manifests[0], &m)
	if len(m.Layers) != 1 {
		t.Fatalf("%d layers, want 1", len(m.Layers))
	}
	return top, m
}

// imageLayer returns the only layer of an OCI archive, uncompressed.
func imageLayer(t *testing.T, archive []byte) []byte {
	t.Helper()
	_, files := untar(t, archive)
	_, m := manifests(t, files)
	z, err := gzip.NewReader(bytes.NewReader(blob(t, files, m.Layers[0], nil)))
	if err != nil {
		t.Fatal(err)
	}
	layer, err := io.ReadAll(z)
	if err != nil {
		t.Fatal(err)
	}
	return layer
}

func TestImage_RootFS(t *testing.T) {
	at := time.Unix(1700000000, 0).UTC()
	entries, files := untar(t, imageLayer(t, buildImage(t, at)))
	want := map[string]entry{
		"etc/": {0o755, 0, at.Unix()}, "etc/group": {0o644, 0, at.Unix()}, "etc/passwd": {0o644, 0, at.Unix()},
		"THIRD-PARTY-LICENSES": {0o644, 0, at.Unix()},
		"tmp/":                 {0o1777, 0, at.Unix()}, "usr/": {0o755, 0, at.Unix()}, "usr/bin/": {0o755, 0, at.Unix()},
		"usr/bin/hearth": {0o755, 0, at.Unix()}, "var/": {0o755, 0, at.Unix()}, "var/lib/": {0o755, 0, at.Unix()},
		"var/lib/hearth/": {0o700, imageUID, at.Unix()},
		"etc/ssl/":        {0o755, 0, at.Unix()}, "etc/ssl/certs/": {0o755, 0, at.Unix()},
		"etc/ssl/certs/ca-certificates.crt": {0o644, 0, at.Unix()},
	}
	if diff := cmp.Diff(want, entries); diff != "" {
		t.Errorf("entries (-want +got):\n%s", diff)
	}
	if got := string(files["usr/bin/hearth"]); got != "the program" {
		t.Errorf("the binary is %q", got)
	}
	if !x509.NewCertPool().AppendCertsFromPEM(files["etc/ssl/certs/ca-certificates.crt"]) {
		t.Error("the image has no CA certificates")
	}
}

func TestImage_Layout(t *testing.T) {
	at := time.Unix(1700000000, 0).UTC()
	out := buildImage(t, at)
	_, files := untar(t, out)
	if got := strings.Join(strings.Fields(string(files["oci-layout"])), ""); got != `{"imageLayoutVersion":"1.0.0"}` {
		t.Errorf("oci-layout is %q", got)
	}
	top, m := manifests(t, files)
	if top.Manifests[0].MediaType != types.OCIManifestSchema1 || m.Config.MediaType != types.OCIConfigJSON || m.Layers[0].MediaType != types.OCILayer {
		t.Errorf("want OCI media types in %+v and %+v", top, m)
	}
	if name := top.Manifests[0].Annotations["io.containerd.image.name"]; name != "hearth:1.2.3-dirty" {
		t.Errorf("the image is named %q, want a valid tag", name)
	}
	var c v1.ConfigFile
	blob(t, files, m.Config, &c)
	if c.Architecture != "arm64" || c.OS != "linux" || !c.Created.Equal(at) || c.Config.User != "7070:7070" {
		t.Errorf("config %+v", c)
	}
	if diff := cmp.Diff("["+digest(imageLayer(t, out))+"]", fmt.Sprint(c.RootFS.DiffIDs)); diff != "" {
		t.Errorf("layers of the config (-want +got):\n%s", diff)
	}
	if len(files) != 5 {
		t.Errorf("the layout has %d files, want 5", len(files))
	}
}

func TestImage_Reproducible(t *testing.T) {
	at := time.Unix(1700000000, 0)
	if !bytes.Equal(buildImage(t, at), buildImage(t, at)) {
		t.Error("two images differ")
	}
	if bytes.Equal(buildImage(t, at), buildImage(t, at.Add(time.Second))) {
		t.Error("timestamp does not affect the image")
	}
}

func TestImage_MissingInputs(t *testing.T) {
	if err := writeImage(t.TempDir(), image{version: "1", arch: "amd64"}); !errors.Is(err, errUsage) {
		t.Errorf("without a binary: %v, want the usage", err)
	}
	err := run([]string{"image", "-version", "1", t.TempDir()}, func(string) string { return "" }, io.Discard)
	if err == nil || !strings.Contains(err.Error(), epochVariable) {
		t.Errorf("without a time: %v, want an error that names %s", err, epochVariable)
	}
}

func digest(data []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(data)) }

package static

import (
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"net/http"
	"path"

	"github.com/hearthd/hearth/web/httpserver"
)

//go:embed *.css *.js *.svg *.txt
var embedded embed.FS

// Files holds the embedded assets by name.
type Files map[string]file

type file struct {
	data []byte
	hash string
	kind string
}

// Load reads and hashes the embedded assets.
func Load() Files {
	kinds := map[string]string{
		".css": "text/css; charset=utf-8",
		".js":  "text/javascript; charset=utf-8", ".svg": "image/svg+xml", ".txt": "text/plain; charset=utf-8",
	}
	entries, err := embedded.ReadDir(".")
	if err != nil {
		panic(err) // embedded
	}
	out := make(Files, len(entries))
	for _, e := range entries {
		data, err := embedded.ReadFile(e.Name())
		if err != nil {
			panic(err) // embedded
		}
		sum := sha256.Sum256(data)
		out[e.Name()] = file{data: data, hash: hex.EncodeToString(sum[:6]), kind: kinds[path.Ext(e.Name())]}
	}
	return out
}

// URL returns an asset's URL. It includes the content hash, so browsers can cache it forever.
func (s Files) URL(name string) string { return "/static/" + name + "?v=" + s[name].hash }

// ServeHTTP implements http.Handler for /static/{name}.
func (s Files) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f, ok := s[r.PathValue("name")]
	if !ok {
		httpserver.Plain(w, http.StatusNotFound, "file not found")
		return
	}
	w.Header().Set("Content-Type", f.kind)
	if r.URL.Query().Get("v") == f.hash {
		w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
	}
	_, _ = w.Write(f.data)
}

package httpserver

import (
	"net/http"
	"net/http/pprof"
)

// PprofPath is the prefix of the paths that [Pprof] serves.
const PprofPath = "/debug/pprof/"

// Pprof returns the handlers of net/http/pprof. The caller must restrict them to operators.
func Pprof() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc(PprofPath, pprof.Index)
	mux.HandleFunc(PprofPath+"cmdline", pprof.Cmdline)
	mux.HandleFunc(PprofPath+"profile", pprof.Profile)
	mux.HandleFunc(PprofPath+"trace", pprof.Trace)
	return mux
}

// Package web is the live status page: files that are part of the binary, and
// addresses that give in JSON what an operator may ask to see. A master serves it. All it owns
// are the answers of the last second, which all browsers share, and a count of wrong tokens.
package web

import (
	"context"
	"embed"
	"io/fs"
	"log/slog"
	"net/http"

	"github.com/varvefs/varve/wire"
)

//go:embed static
var static embed.FS

// Master answers. Its methods are called by several goroutines.
type Master interface {
	// Status is the whole cluster at a glance.
	Status() *wire.Status
	// Ask puts a question of wire.Admin; args and answer are JSON.
	Ask(ctx context.Context, what string, args []byte) ([]byte, error)
}

// Register adds the page and the addresses below /api/ to mux, for everybody.
func Register(mux *http.ServeMux, m Master) { register(mux, newAPI(m).serve) }

// RegisterWithToken is Register for those who know the token. The files of the page stay open: they are the same in
// every cluster, and have the form that asks for it.
func RegisterWithToken(mux *http.ServeMux, m Master, token *Token, log *slog.Logger) {
	newLogin(token, log).register(mux, m)
}

func (l *login) register(mux *http.ServeMux, m Master) {
	register(mux, l.guard(newAPI(m).serve))
	mux.HandleFunc("POST /api/login", l.signIn)
}

func register(mux *http.ServeMux, api http.HandlerFunc) {
	files, err := fs.Sub(static, "static")
	if err != nil {
		panic("BUG: " + err.Error())
	}
	pages := http.FileServerFS(files)
	mux.HandleFunc("GET /", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Security-Policy", "default-src 'self'")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		pages.ServeHTTP(w, r)
	})
	mux.HandleFunc("GET /api/status", api)
	mux.HandleFunc("GET /api/{name}", api)
}

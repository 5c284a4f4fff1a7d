// Package monitor is the HTTP server of a daemon: metrics in the format of Prometheus, health checks and profiles.
// metrics.txt has the help text of every metric.
package monitor

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"sync/atomic"
	"time"

	"github.com/VictoriaMetrics/metrics"
)

// Server is the HTTP side of a daemon: metrics, health and, for callers on
// this host, profiles.
type Server struct {
	server *http.Server
	Mux    *http.ServeMux
	Addr   string

	health atomic.Pointer[func() error]
}

// Start listens on addr. ready gives nil once the daemon can do its work;
// sentence is what it lacks. An empty addr means no HTTP at all.
func Start(addr string, set *metrics.Set, ready func() error) (*Server, error) {
	m := &Server{Mux: http.NewServeMux()}
	if addr == "" {
		return m, nil
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, listenError("http", addr, err)
	}
	m.Addr = l.Addr().String()
	m.Mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(metricsPage(set)) // the client is gone
		metrics.WriteProcessMetrics(w)
	})
	m.Mux.HandleFunc("GET /healthz", verdict(m.healthy))
	m.Mux.HandleFunc("GET /readyz", verdict(m.healthy, ready)) // in this order: ready may wait for what stands still
	m.Mux.HandleFunc("GET /debug/pprof/", loopbackOnly(pprof.Index))
	m.Mux.HandleFunc("GET /debug/pprof/profile", loopbackOnly(pprof.Profile))
	m.Mux.HandleFunc("GET /debug/pprof/trace", loopbackOnly(pprof.Trace))
	m.server = &http.Server{Handler: m.Mux, ReadHeaderTimeout: 5 * time.Second, MaxHeaderBytes: 16 << 10}
	go func() { _ = m.server.Serve(l) }() // until Close
	return m, nil
}

// SetHealth has /healthz and /readyz fail while health, which must not block, returns an error.
func (m *Server) SetHealth(health func() error) { m.health.Store(&health) }

func (m *Server) healthy() error {
	if health := m.health.Load(); health != nil {
		return (*health)()
	}
	return nil
}

// verdict answers with the first error of the checks, or with "ok".
func verdict(checks ...func() error) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		for _, check := range checks {
			if err := check(); err != nil {
				http.Error(w, err.Error(), http.StatusServiceUnavailable)
				return
			}
		}
		fmt.Fprintln(w, "ok")
	}
}

// loopbackOnly hides a page from other hosts: profiles reveal too much. A proxy on this host stands for them.
func loopbackOnly(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		host, _, err := net.SplitHostPort(r.RemoteAddr)
		proxied := r.Header.Get("Forwarded")+r.Header.Get("X-Forwarded-For")+r.Header.Get("X-Real-IP") != ""
		if ip := net.ParseIP(host); err != nil || ip == nil || !ip.IsLoopback() || proxied {
			http.Error(w, "profiles are served to this host only", http.StatusForbidden)
			return
		}
		h(w, r)
	}
}

// Close stops the server; requests in flight get a second.
func (m *Server) Close() {
	if m.server == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = m.server.Shutdown(ctx)
	_ = m.server.Close()
}

// listenError says which setting to change when a port cannot be had.
func listenError(key, addr string, err error) error {
	var op *net.OpError
	if errors.As(err, &op) {
		err = op.Err
	}
	return fmt.Errorf("cannot listen on %s: %w; choose another address with --%s or stop what uses it", addr, err, key)
}

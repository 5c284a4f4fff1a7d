// Package driver serves the Container Storage Interface by gRPC, for cmd/varve-csi. It checks requests, keeps those for
// one volume apart, and leaves the work to the packages store and node. Its only state is the table of locks.
package driver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path"
	"strings"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/varvefs/varve/status"
)

// Name is the driver's name in Kubernetes.
const Name = "csi.varvefs.github.io"

// stopPatience is how long calls may go on after a signal.
const stopPatience = 10 * time.Second

// Server is what controller and node share.
type Server struct {
	csi.UnimplementedIdentityServer
	Endpoint string // path of the socket
	HTTP     string // address of the metrics; empty: none
	Version  string
	Log      *slog.Logger

	outdated func() []string // volumes that keep it from being ready; may be nil
}

// serve answers calls, and runs background, until ctx ends.
func (s *Server) serve(ctx context.Context, register func(*grpc.Server), background func(context.Context)) error {
	if s.HTTP != "" {
		l, err := net.Listen("tcp", s.HTTP)
		if err != nil {
			return fmt.Errorf("%w; choose another address with --http", err)
		}
		defer l.Close()
		s.Log.Info("metrics", "url", fmt.Sprintf("http://%s/metrics", l.Addr()))
		go s.serveHTTP(l)
	}
	socket := strings.TrimPrefix(s.Endpoint, "unix://")
	if info, err := os.Lstat(socket); err == nil && info.Mode().Type() == fs.ModeSocket {
		_ = os.Remove(socket) // Listen tells
	}
	l, err := net.Listen("unix", socket)
	if err != nil {
		return fmt.Errorf("%w; --endpoint is the path of a socket", err)
	}
	server := grpc.NewServer(grpc.UnaryInterceptor(s.observe))
	csi.RegisterIdentityServer(server, s)
	register(server)
	s.Log.Info("serving", "socket", socket, "version", s.Version)
	failed, stopped := make(chan error, 1), make(chan struct{})
	go func() { failed <- server.Serve(l) }()
	go func() {
		background(ctx)
		server.GracefulStop()
		close(stopped)
	}()
	select {
	case err = <-failed:
	case <-ctx.Done():
		select {
		case <-stopped:
		case <-time.After(stopPatience):
		}
	}
	return err
}

func (s *Server) serveHTTP(l net.Listener) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if s.outdated != nil && len(s.outdated()) > 0 {
			http.Error(w, "mounts are not upgraded yet; see the log", http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		metrics.WritePrometheus(w, true)
	})
	_ = (&http.Server{Handler: mux, ReadHeaderTimeout: 5 * time.Second}).Serve(l) // until l is closed
}

// observe translates errors, and counts and logs calls. It logs no request, since those have secrets.
func (s *Server) observe(ctx context.Context, request any, info *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	begun, method := time.Now(), path.Base(info.FullMethod)
	reply, err := handle(ctx, request)
	code, took := codeOf(err), time.Since(begun)
	metrics.GetOrCreateCounter(fmt.Sprintf(`varve_csi_calls_total{method=%q,code=%q}`, method, code)).Inc()
	metrics.GetOrCreateFloatCounter(fmt.Sprintf(`varve_csi_call_seconds_total{method=%q}`, method)).Add(took.Seconds())
	var id string
	switch r := request.(type) {
	case interface{ GetName() string }:
		id = r.GetName()
	case interface{ GetVolumeId() string }:
		id = r.GetVolumeId()
	case *csi.DeleteSnapshotRequest:
		id = r.SnapshotId
	}
	if err != nil {
		text := grpcstatus.Convert(err).Message()
		if code != codes.Unavailable && code != codes.ResourceExhausted { // it says what the errno's sentence would
			text = strings.TrimSuffix(text, ": "+status.CodeOf(err).Sentence())
		}
		s.Log.Warn(method, "id", id, "code", code, "err", text)
		return nil, grpcstatus.Error(code, text)
	}
	if id != "" && method != "NodeGetVolumeStats" {
		s.Log.Info(method, "id", id, "took", took)
	}
	return reply, nil
}

// codeOf is Unavailable where the outcome is unknown: Kubernetes then repeats or undoes the call.
func codeOf(err error) codes.Code {
	if s, ok := grpcstatus.FromError(err); ok {
		return s.Code()
	}
	code := status.CodeOf(err)
	if !errors.Is(err, code) { // a bare errno is about something other than the request
		return codes.Unavailable
	}
	switch code {
	case status.Invalid:
		return codes.InvalidArgument
	case status.NotFound:
		return codes.NotFound
	case status.Exists:
		return codes.AlreadyExists
	case status.TooBig:
		return codes.OutOfRange
	case status.NoSpace, status.QuotaExceeded:
		return codes.ResourceExhausted
	case status.Busy:
		return codes.FailedPrecondition
	}
	return codes.Unavailable
}

func (s *Server) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: Name, VendorVersion: s.Version}, nil
}

func (*Server) GetPluginCapabilities(context.Context, *csi.GetPluginCapabilitiesRequest) (*csi.GetPluginCapabilitiesResponse, error) {
	service := &csi.PluginCapability_Service{Type: csi.PluginCapability_Service_CONTROLLER_SERVICE}
	expansion := &csi.PluginCapability_VolumeExpansion{Type: csi.PluginCapability_VolumeExpansion_ONLINE}
	return &csi.GetPluginCapabilitiesResponse{Capabilities: []*csi.PluginCapability{
		{Type: &csi.PluginCapability_Service_{Service: service}},
		{Type: &csi.PluginCapability_VolumeExpansion_{VolumeExpansion: expansion}},
	}}, nil
}

// Probe does not ask the masters: no restart of the driver brings them back.
func (*Server) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{}, nil
}

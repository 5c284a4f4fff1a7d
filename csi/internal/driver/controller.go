package driver

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/varvefs/varve/csi/internal/store"
	"github.com/varvefs/varve/csi/internal/volume"
	"github.com/varvefs/varve/status"
)

const (
	longestChange = 6 * time.Hour
	sweepEvery    = time.Hour
	retryAfter    = time.Minute // of background work that has failed
)

type controller struct {
	csi.UnimplementedControllerServer
	store store.Config
	locks locks
	sweep chan struct{}
}

// Controller serves the calls that need the cluster key.
func (s *Server) Controller(ctx context.Context, cfg store.Config) error {
	c := &controller{store: cfg, sweep: make(chan struct{}, 1)}
	return s.serve(ctx, func(g *grpc.Server) { csi.RegisterControllerServer(g, c) }, c.sweeper)
}

func (c *controller) sweeper(ctx context.Context) {
	kept, failures := metrics.NewGauge("varve_csi_deleted_volumes_kept", nil), metrics.NewCounter("varve_csi_sweep_failures_total")
	for ctx.Err() == nil {
		pause := sweepEvery
		err := c.store.With(ctx, func(s *store.Store) error {
			n, err := s.Sweep(ctx)
			kept.Set(float64(n))
			return err
		})
		if err != nil && ctx.Err() == nil {
			c.store.Log.Error("deleted volumes cannot be removed now", "err", err)
			failures.Inc()
			pause = retryAfter
		}
		select {
		case <-ctx.Done():
		case <-c.sweep:
		case <-time.After(pause):
		}
	}
}

func (c *controller) sweepSoon() {
	select {
	case c.sweep <- struct{}{}:
	default:
	}
}

// change goes on when its caller gives up, or a clone that takes longer than the sidecar waits would never be finished.
func (c *controller) change(ctx context.Context, f func(context.Context, *store.Store) error, names ...string) error {
	return c.locks.with(ctx, func() error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), longestChange)
		defer cancel()
		return c.store.With(ctx, func(s *store.Store) error { return f(ctx, s) })
	}, names...)
}

func (*controller) ControllerGetCapabilities(
	context.Context, *csi.ControllerGetCapabilitiesRequest,
) (*csi.ControllerGetCapabilitiesResponse, error) {
	reply := &csi.ControllerGetCapabilitiesResponse{}
	for _, kind := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME, csi.ControllerServiceCapability_RPC_CLONE_VOLUME,
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT, csi.ControllerServiceCapability_RPC_LIST_SNAPSHOTS,
		csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
	} {
		reply.Capabilities = append(reply.Capabilities, &csi.ControllerServiceCapability{
			Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: kind}},
		})
	}
	return reply, nil
}

func (c *controller) CreateVolume(ctx context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	size, badSize := rangeOf(r.CapacityRange)
	parameters, badParameter := volume.ParseParameters(r.Parameters)
	_, badSecret := volume.Secrets(r.Secrets).Key("")
	from := r.VolumeContentSource
	spec := store.Spec{Parameters: parameters, FromVolume: from.GetVolume().GetVolumeId(), FromSnapshot: from.GetSnapshot().GetSnapshotId()}
	source := cmp.Or(spec.FromVolume, spec.FromSnapshot)
	err := cmp.Or(need("a name", r.Name != ""), need("the ID of its source", from == nil || source != ""),
		supported(r.VolumeCapabilities...), badSize, badParameter, badSecret)
	if err != nil {
		return nil, err
	}
	v := &csi.Volume{VolumeId: volume.ID(r.Name), ContentSource: from}
	err = c.change(ctx, func(ctx context.Context, s *store.Store) error {
		bytes, access, err := s.CreateVolume(ctx, v.VolumeId, spec, size, r.Secrets)
		if err != nil {
			c.sweepSoon()
		}
		v.CapacityBytes, v.VolumeContext = bytes, access.Attributes(parameters)
		return err
	}, r.Name, source)
	return &csi.CreateVolumeResponse{Volume: v}, err
}

func (c *controller) DeleteVolume(ctx context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	if err := needID(r.VolumeId); err != nil {
		return nil, err
	}
	defer c.sweepSoon()
	return &csi.DeleteVolumeResponse{}, c.change(ctx, func(ctx context.Context, s *store.Store) error {
		return s.DeleteVolume(ctx, r.VolumeId)
	}, r.VolumeId)
}

func (c *controller) ControllerExpandVolume(
	ctx context.Context, r *csi.ControllerExpandVolumeRequest,
) (*csi.ControllerExpandVolumeResponse, error) {
	size, err := rangeOf(r.CapacityRange)
	if err = cmp.Or(err, needID(r.VolumeId), need("a size", size != store.Range{})); err != nil {
		return nil, err
	}
	reply := &csi.ControllerExpandVolumeResponse{}
	return reply, c.change(ctx, func(ctx context.Context, s *store.Store) (err error) {
		reply.CapacityBytes, err = s.ExpandVolume(ctx, r.VolumeId, size)
		return err
	}, r.VolumeId)
}

func (c *controller) ValidateVolumeCapabilities(
	ctx context.Context, r *csi.ValidateVolumeCapabilitiesRequest,
) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if err := cmp.Or(needID(r.VolumeId), need("a capability", len(r.VolumeCapabilities) > 0)); err != nil {
		return nil, err
	}
	reply := &csi.ValidateVolumeCapabilitiesResponse{}
	if err := supported(r.VolumeCapabilities...); err != nil {
		reply.Message = err.Error()
	} else {
		reply.Confirmed = &csi.ValidateVolumeCapabilitiesResponse_Confirmed{VolumeCapabilities: r.VolumeCapabilities}
	}
	return reply, c.store.With(ctx, func(s *store.Store) error {
		_, err := s.Volume(ctx, r.VolumeId)
		return err
	})
}

func describe(s store.Snapshot) *csi.Snapshot {
	return &csi.Snapshot{SnapshotId: s.ID, SourceVolumeId: s.Volume, SizeBytes: s.Size, CreationTime: timestamppb.New(s.Time), ReadyToUse: true}
}

func (c *controller) CreateSnapshot(ctx context.Context, r *csi.CreateSnapshotRequest) (*csi.CreateSnapshotResponse, error) {
	if err := cmp.Or(need("a name", r.Name != ""), needID(r.SourceVolumeId)); err != nil {
		return nil, err
	}
	reply := &csi.CreateSnapshotResponse{}
	return reply, c.change(ctx, func(ctx context.Context, s *store.Store) error {
		snap, err := s.CreateSnapshot(ctx, r.Name, r.SourceVolumeId)
		reply.Snapshot = describe(snap)
		return err
	}, r.Name, r.SourceVolumeId)
}

func (c *controller) DeleteSnapshot(ctx context.Context, r *csi.DeleteSnapshotRequest) (*csi.DeleteSnapshotResponse, error) {
	if err := need("the ID of a snapshot", r.SnapshotId != ""); err != nil {
		return nil, err
	}
	defer c.sweepSoon()
	return &csi.DeleteSnapshotResponse{}, c.change(ctx, func(ctx context.Context, s *store.Store) error {
		return s.DeleteSnapshot(ctx, r.SnapshotId)
	}, r.SnapshotId)
}

func (c *controller) ListSnapshots(ctx context.Context, r *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error) {
	const token = "from:"
	from, ours := strings.CutPrefix(cmp.Or(r.StartingToken, token), token)
	if !ours {
		return nil, grpcstatus.Error(codes.Aborted, "the token is not of this driver; list from the beginning")
	}
	reply := &csi.ListSnapshotsResponse{}
	add := func(snap store.Snapshot) bool {
		switch {
		case r.SourceVolumeId != "" && r.SourceVolumeId != snap.Volume:
		case r.MaxEntries > 0 && len(reply.Entries) == int(r.MaxEntries):
			reply.NextToken = token + snap.ID
		default:
			reply.Entries = append(reply.Entries, &csi.ListSnapshotsResponse_Entry{Snapshot: describe(snap)})
		}
		return reply.NextToken == ""
	}
	return reply, c.store.With(ctx, func(s *store.Store) error {
		if r.SnapshotId == "" {
			return s.Snapshots(ctx, from, add)
		}
		if snap, err := s.Snapshot(ctx, r.SnapshotId); err == nil {
			add(snap)
		} else if !errors.Is(err, status.NotFound) {
			return err
		}
		return nil
	})
}

package driver

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math/bits"
	"path/filepath"
	"sync"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"

	"github.com/varvefs/varve/csi/internal/node"
	"github.com/varvefs/varve/csi/internal/volume"
	"github.com/varvefs/varve/status"
)

// NodeConfig describes a node.
type NodeConfig struct {
	Name       string
	Masters    []string
	Memory     int64 // of a mount, unless its volume says otherwise
	MaxVolumes uint32
}

type nodeService struct {
	csi.UnimplementedNodeServer
	NodeConfig
	host    *node.Node
	log     *slog.Logger
	changes locks
	stats   locks // so a mount that hangs takes one thread, and can still be unpublished
}

// Node serves the kubelet's calls.
func (s *Server) Node(ctx context.Context, host *node.Node, cfg NodeConfig) error {
	n := &nodeService{NodeConfig: cfg, host: host, log: s.Log}
	for _, state := range []node.State{node.Current, node.Outdated, node.Dead} {
		metrics.NewGauge(fmt.Sprintf("varve_csi_mounts{state=%q}", state), func() float64 { return float64(len(host.Staged(state))) })
	}
	s.outdated = func() []string { return host.Staged(node.Outdated) }
	return s.serve(ctx, func(g *grpc.Server) { csi.RegisterNodeServer(g, n) }, func(ctx context.Context) {
		var wg sync.WaitGroup
		wg.Go(func() { keepUpgrading(ctx, s.outdated, n.upgrade) })
		wg.Go(func() { n.keepRemovingDead(ctx) })
		wg.Wait()
	})
}

func (n *nodeService) keepRemovingDead(ctx context.Context) {
	const every = 5 * time.Second
	for ctx.Err() == nil {
		for _, id := range n.host.Staged(node.Dead) {
			if err := n.changes.with(ctx, n.host.Volume(id).RemoveDead, id); err != nil {
				n.log.Warn("a dead mount stays for now", "volume", id, "err", err)
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(every):
		}
	}
}

func (n *nodeService) upgrade(ctx context.Context, id string) {
	if err := n.changes.with(ctx, func() error { return n.host.Volume(id).Upgrade(ctx) }, id); err != nil {
		n.log.Warn("a mount keeps its version for now", "volume", id, "err", err)
	}
}

// keepUpgrading doubles the time between the attempts for a volume, since each may pause its mount.
func keepUpgrading(ctx context.Context, outdated func() []string, upgrade func(context.Context, string)) {
	var rounds map[string]uint // for how many a volume has been outdated
	for ctx.Err() == nil {
		before := rounds
		rounds = map[string]uint{}
		for _, id := range outdated() {
			if rounds[id] = before[id] + 1; bits.OnesCount(rounds[id]) == 1 {
				upgrade(ctx, id)
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(retryAfter):
		}
	}
}

func (n *nodeService) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: n.Name, MaxVolumesPerNode: int64(n.MaxVolumes)}, nil
}

func (*nodeService) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	reply := &csi.NodeGetCapabilitiesResponse{}
	for _, kind := range []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME, csi.NodeServiceCapability_RPC_GET_VOLUME_STATS,
	} {
		reply.Capabilities = append(reply.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: kind}},
		})
	}
	return reply, nil
}

// change checks a volume and a path, and runs f under the volume's lock.
func (n *nodeService) change(ctx context.Context, id, path string, f func(v node.Volume, path string) error) error {
	if err := cmp.Or(needID(id), needPath(path)); err != nil {
		return err
	}
	return n.changes.with(ctx, func() error { return f(n.host.Volume(id), filepath.Clean(path)) }, id)
}

func (n *nodeService) NodeStageVolume(ctx context.Context, r *csi.NodeStageVolumeRequest) (*csi.NodeStageVolumeResponse, error) {
	return &csi.NodeStageVolumeResponse{}, n.change(ctx, r.VolumeId, r.StagingTargetPath, func(v node.Volume, path string) error {
		credential, err := volume.Secrets(r.Secrets).Credential(r.VolumeContext, n.Masters)
		if err = cmp.Or(supported(r.VolumeCapability), err); err != nil {
			return err
		}
		s := node.Staging{Path: path, Options: r.VolumeCapability.GetMount().MountFlags, Memory: n.Memory}
		if readerOnly(r.VolumeCapability) {
			s.Options = append(s.Options, "ro")
		}
		if text, ok := r.VolumeContext["memory"]; ok {
			if s.Memory, err = volume.ParseMemory(text); err != nil {
				return status.Errorf(status.Invalid, "the attribute 'memory' of the volume: %v", err)
			}
		}
		return v.Stage(ctx, s, credential)
	})
}

func (n *nodeService) NodeUnstageVolume(ctx context.Context, r *csi.NodeUnstageVolumeRequest) (*csi.NodeUnstageVolumeResponse, error) {
	return &csi.NodeUnstageVolumeResponse{}, n.change(ctx, r.VolumeId, r.StagingTargetPath, func(v node.Volume, path string) error {
		return v.Unstage(ctx, path)
	})
}

func (n *nodeService) NodePublishVolume(ctx context.Context, r *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	if err := supported(r.VolumeCapability); err != nil {
		return nil, err
	}
	return &csi.NodePublishVolumeResponse{}, n.change(ctx, r.VolumeId, r.TargetPath, func(v node.Volume, path string) error {
		return v.Publish(ctx, path, r.Readonly || readerOnly(r.VolumeCapability))
	})
}

func (n *nodeService) NodeUnpublishVolume(ctx context.Context, r *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	return &csi.NodeUnpublishVolumeResponse{}, n.change(ctx, r.VolumeId, r.TargetPath, node.Volume.Unpublish)
}

func (n *nodeService) NodeGetVolumeStats(ctx context.Context, r *csi.NodeGetVolumeStatsRequest) (*csi.NodeGetVolumeStatsResponse, error) {
	if err := cmp.Or(needID(r.VolumeId), need("a path", r.VolumePath != "")); err != nil {
		return nil, err
	}
	reply := &csi.NodeGetVolumeStatsResponse{}
	return reply, n.stats.with(ctx, func() error {
		st, err := n.host.Volume(r.VolumeId).Usage(r.VolumePath)
		if err != nil {
			return err
		}
		bytes := func(blocks uint64) int64 { return int64(blocks) * st.Frsize }
		reply.Usage = []*csi.VolumeUsage{
			{Unit: csi.VolumeUsage_BYTES, Total: bytes(st.Blocks), Available: bytes(st.Bavail), Used: bytes(st.Blocks - st.Bfree)},
			{Unit: csi.VolumeUsage_INODES, Total: int64(st.Files), Available: int64(st.Ffree), Used: int64(st.Files - st.Ffree)},
		}
		return nil
	}, r.VolumeId)
}

package chunkd

import (
	"os/exec"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/wire"
)

func TestFailingOrdersAreReported(t *testing.T) {
	const full = status.NoSpace
	all := &wire.ReplicateManyReply{Codes: []status.Code{full, full}}
	for _, c := range []struct {
		order wire.Kind
		reply wire.Message
		err   error
		want  checks.Kind
	}{
		{wire.KindReplicate, nil, full, checks.Copy},
		{wire.KindReplicateMany, all, nil, checks.Copy},
		{wire.KindReplicateMany, &wire.ReplicateManyReply{Codes: []status.Code{full, status.OK}}, nil, ""},
		{wire.KindMoveCopies, all, nil, checks.Move},
		{wire.KindTrimMany, all, nil, checks.Trim},
		{wire.KindDelete, nil, full, checks.Delete},
		{wire.KindRecode, &wire.RecodeReply{Code: uint16(full), Detail: full.Error()}, nil, checks.Recode},
		{wire.KindRecode, &wire.RecodeReply{}, nil, ""},
		{wire.KindDigest, nil, status.NoChunk, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			var set checks.Set
			for range 5 {
				reportOrder(&set, c.order, c.reply, c.err)
				time.Sleep(time.Minute)
			}
			var want []checks.Failure
			if c.want != "" {
				want = []checks.Failure{{Kind: c.want, Cause: full.Error()}}
			}
			if got := set.Failures(); !slices.Equal(got, want) {
				t.Errorf("%v: %v, want %v", c.order, got, want)
			}
		})
	}
}

// A disk whose list of disks cannot be changed any more is named in the heartbeat.
func TestFailingDiskCheckIsReported(t *testing.T) {
	process.Need(t, "chattr")
	s := start(t, newMaster(t))
	dir := s.shelf.alive()[0].path
	if out, err := exec.Command("chattr", "+i", dir+"/"+knownName).CombinedOutput(); err != nil {
		t.Skipf("no immutable files: %v %s", err, out)
	}
	defer func() { must(t, exec.Command("chattr", "-i", dir+"/"+knownName).Run()) }()
	must(t, s.Reload([]string{dir, t.TempDir()}))
	eventually(t, "the check fails", func() bool {
		named := func(f checks.Failure) bool { return f.Kind == checks.DiskList && f.Disk == dir }
		return slices.ContainsFunc(s.rates().beat().Failures, named)
	})
}

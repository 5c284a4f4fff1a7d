package test

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/csi/internal/volume"
	"github.com/varvefs/varve/internal/security/keyfile"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/seeds"
	"github.com/varvefs/varve/wire"
)

func (h *host) killMounter() {
	mounts := h.mounter.Children()
	check(h.mounter.Signal(syscall.SIGKILL))
	check(process.AwaitEnd(append(mounts, h.mounter.Pid())...))
}

func (h *host) stageWith(v *csi.Volume, options ...string) error {
	c := &csi.VolumeCapability{
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{MountFlags: options}}, AccessMode: shared.AccessMode,
	}
	return errOf(h.NodeStageVolume(h.ctx, &csi.NodeStageVolumeRequest{
		VolumeId: v.VolumeId, StagingTargetPath: h.staging(v), VolumeCapability: c, VolumeContext: v.VolumeContext, Secrets: secrets,
	}))
}

func TestUnstageReplays(t *testing.T) {
	h := newSite(t).newHost("node")
	v, revoked, old := h.create(request("v", 0)), h.create(request("revoked", 0)), h.create(request("old", 0))
	all := []*csi.Volume{v, revoked, old}
	for _, v := range all {
		check(h.stage(v, secrets))
	}
	check(os.Mkdir(h.staging(v)+"/made", 0o755))
	h.killMounter()
	h.wantError(h.stageWith(v, "dirsync"), codes.Unavailable, "varve-mounter") // takes the dead mount away
	for _, v := range all {
		h.wantError(h.unstage(v), codes.Unavailable, "intent log")
	}
	check(os.Chtimes(h.state+"/volumes/old/replay", time.Time{}, time.Now().Add(-2*time.Hour)))
	check(h.unstage(old))
	h.delete("revoked")
	h.startMounter()
	check(h.unstage(revoked))
	check(h.unstage(v))
	check(h.mounter.AwaitLog("finished what a killed process has left"))
	must(os.Stat(h.data("v") + "/made"))
	h.wantClean()
}

func TestOptionsChange(t *testing.T) {
	h := newSite(t).newHost("node")
	v := h.create(request("v", 0))
	check(h.stage(v, secrets))
	check(h.stageWith(v, "noexec"))
	h.wantError(h.stageWith(v, "noatime,ro"), codes.AlreadyExists, "end its pods")
	h.killMounter()
	h.startMounter()
	var st unix.Statfs_t
	if check(unix.Statfs(must(h.publish(v, "pod-v", false)), &st)); st.Flags&(unix.ST_NOEXEC|unix.ST_RDONLY) != unix.ST_NOEXEC {
		t.Errorf("the next mount has the flags %#x", st.Flags)
	}
	h.release(v)
	h.wantClean()
}

func TestBadImageIsNotReady(t *testing.T) {
	h := newSite(t).newHost("node")
	v := h.create(request("v", 0))
	dir, good := h.use(v), h.Program
	readiness := func() int {
		reply := must(http.Get(regexp.MustCompile(`url=(\S+)/metrics`).FindStringSubmatch(h.driver.Log())[1] + "/readyz"))
		defer reply.Body.Close()
		return reply.StatusCode
	}
	h.driver.Kill()
	h.Program = "/bin/false"
	h.startDriver("bad")
	check(h.driver.AwaitLog("keeps its version"))
	if code := readiness(); code != http.StatusServiceUnavailable {
		t.Fatalf("the probe gets %d", code)
	}
	check(put(dir+"/f", "served"))
	h.driver.Kill()
	h.Program = good
	h.startDriver("first")
	h.await("the driver is ready", func() bool { return readiness() == http.StatusOK })
	h.release(v)
}

func TestHopelessCloneIsNotCopied(t *testing.T) {
	s := newSite(t)
	s.create(request("origin", 0))
	r := request("clone", 0)
	r.VolumeContentSource = &csi.VolumeContentSource{
		Type: &csi.VolumeContentSource_Volume{Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: "origin"}},
	}
	refused := func(code codes.Code, text string) {
		before := must(os.Stat(s.all + "/kubernetes/volumes")).ModTime()
		s.wantError(errOf(s.CreateVolume(s.ctx, r)), code, text)
		if !must(os.Stat(s.all + "/kubernetes/volumes")).ModTime().Equal(before) {
			t.Errorf("a volume was begun before %q", text)
		}
	}
	r.Parameters = map[string]string{"class": "gold"}
	refused(codes.NotFound, "varve class list")

	r.Parameters["class"] = "1"
	if seeds.Count(0, 1) > 0 { // half a minute
		s.fillCredentials()
		refused(codes.InvalidArgument, "which is the limit")
		must(s.Tool(nil, "client", "revoke", "c1"))
	}
	r.Parameters["length"] = "1Gi"
	s.create(r)
	s.create(r) // its own credential is not in its way
	if out := must(s.Tool(nil, "quota", "list", s.all)); !strings.Contains(strings.Join(strings.Fields(out), " "), "length 0 B - 1.0 GiB") {
		t.Errorf("the quotas:\n%s", out)
	}
}

// fillCredentials adds one less than the limit.
func (s *site) fillCredentials() {
	tool := must(admin.DialWith(s.ctx, s.settings.Masters, must(keyfile.Open(s.settings.KeyFile))))
	defer tool.Close()
	const adders = 16
	var all sync.WaitGroup
	for first := range adders {
		all.Go(func() {
			for i := 1 + first; i < state.MaxCredentials; i += adders {
				name := fmt.Sprint("c", i)
				key := must(volume.Secrets(secrets).Key(name))
				must(tool.AddCredential(s.ctx, wire.CredentialArgs{Name: name, Key: key.Public().String(), Path: new("/")}))
			}
		})
	}
	all.Wait()
}

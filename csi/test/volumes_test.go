package test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"

	"github.com/varvefs/varve/csi/internal/volume"
)

// TestKeyStays: existing PersistentVolumes depend on it.
func TestKeyStays(t *testing.T) {
	if got := fmt.Sprintf("%x", must(volume.Secrets(secrets).Key("salt")).Seed()); got != "24117048303376959b4d47743d6b7840964dd5c4108f6555d5c77dcde9933f0f" {
		t.Errorf("the key is %s", got)
	}
}

func TestVolumes(t *testing.T) {
	h := newSite(t).newHost("a")
	for _, part := range []func(*host){sharedAndBounded, snapshotsAndClones, static, refusals} {
		part(h)
		h.wantClean()
		h.awaitNothingLeft()
	}
	h.awaitMetric(h.controller, `varve_csi_calls_total{method="ControllerExpandVolume",code="OK"} 2`)
	if strings.Contains(h.controller.Log()+h.driver.Log()+h.mounter.Log(), secrets["secret"]) {
		t.Error("a log has the secret")
	}
}

func sharedAndBounded(h *host) {
	r := request("shared", 1<<20)
	r.Parameters = map[string]string{"class": "3", "inodes": "100", "trashTime": "0", "memory": "200Mi"}
	v := h.create(r)
	if out := must(h.Tool(nil, "goal", "get", h.data("shared"))); !strings.HasSuffix(out, " 3\n") {
		h.t.Errorf("the class: %s", out)
	}
	must(h.Tool(nil, "goal", "set", "1", h.data("shared")))
	dir, other := h.use(v), h.newHost("b")
	if env := must(os.ReadFile(fmt.Sprintf("/proc/%d/environ", h.mounter.Child()))); !strings.Contains(string(env), "GOMEMLIMIT=209715200") {
		h.t.Errorf("the mount's environment: %q", env)
	}
	user := exec.Command("sh", "-c", "printf 'from b' >f")
	user.Dir, user.SysProcAttr = other.use(v), &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
	check(user.Run())
	reader := must(h.publish(v, "reader", true))
	h.wantFile(reader+"/f", "from b")
	if err := put(reader+"/g", ""); !errors.Is(err, syscall.EROFS) {
		h.t.Errorf("a write of a reader: %v", err)
	}
	h.wantError(errOf(h.publish(v, "reader", false)), codes.AlreadyExists, "readOnly")
	check(h.unpublish(v, reader))
	other.release(v)

	large := strings.Repeat("x", 2<<20)
	if err := put(dir+"/f", large); !errors.Is(err, syscall.EDQUOT) {
		h.t.Errorf("a write beyond the size: %v", err)
	}
	for _, size := range []int64{8 << 20, 4 << 20} { // it does not shrink
		must(h.ControllerExpandVolume(h.ctx, &csi.ControllerExpandVolumeRequest{VolumeId: "shared", CapacityRange: &csi.CapacityRange{RequiredBytes: size}}))
	}
	h.create(r) // nor by a late repetition
	check(put(dir+"/f", large))
	h.await("the statistics are right", func() bool {
		u := must(h.NodeGetVolumeStats(h.ctx, &csi.NodeGetVolumeStatsRequest{VolumeId: "shared", VolumePath: dir})).Usage
		return u[0].Total == 8<<20 && u[0].Used == 2<<20 && u[1].Total == 100 && u[1].Used == 1
	})
	h.wantError(h.unstage(v), codes.FailedPrecondition, "still mounted")
	h.wantError(h.unpublish(&csi.Volume{VolumeId: "another"}, dir), codes.FailedPrecondition, "something other")
	check(put(dir+"/last", "not synced"))
	h.release(v)
	h.wantFile(h.data("shared")+"/last", "not synced")
	h.delete("shared")
	h.wantError(h.stage(v, secrets), codes.Unavailable, "revoked")
}

func snapshotsAndClones(h *host) {
	v := h.create(request("origin", 1<<20))
	dir := h.use(v)
	check(put(dir+"/f", "old"))
	check(os.Link(dir+"/f", dir+"/link"))
	must(h.CreateSnapshot(h.ctx, &csi.CreateSnapshotRequest{Name: "monday", SourceVolumeId: "origin"}))
	check(put(dir+"/f", "new"))
	clone, restored := request("clone", 1<<20), request("origin", 1<<20)
	clone.VolumeContentSource = &csi.VolumeContentSource{
		Type: &csi.VolumeContentSource_Volume{Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: "origin"}},
	}
	restored.VolumeContentSource = &csi.VolumeContentSource{
		Type: &csi.VolumeContentSource_Snapshot{Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: "monday"}},
	}
	h.create(clone)
	h.release(v)
	h.delete("origin")
	h.awaitMetric(h.controller, "varve_csi_deleted_volumes_kept 1")
	h.wantFile(h.data("clone")+"/f", "new")

	v = h.create(restored) // under the name of the deleted one
	must(h.DeleteSnapshot(h.ctx, &csi.DeleteSnapshotRequest{SnapshotId: "monday"}))
	h.awaitMetric(h.controller, "varve_csi_deleted_volumes_kept 0")
	dir = h.use(v)
	h.wantFile(dir+"/f", "old")
	check(put(dir+"/f", "linked"))
	h.wantFile(dir+"/link", "linked")
	h.release(v)
	h.delete("origin")
	h.delete("clone")
}

func static(h *host) {
	check(os.Mkdir(h.all+"/film", 0o755))
	check(put(h.all+"/film/f", "reel"))
	must(h.Tool(nil, "client", "add", "film", "--path", "/film", "--out", h.dir+"/film.credential"))
	v := &csi.Volume{VolumeId: "our film, é"}
	h.wantError(h.stage(v, nil), codes.InvalidArgument, "varve client add")
	check(h.stage(v, map[string]string{"credential": string(must(os.ReadFile(h.dir + "/film.credential")))}))
	dir := must(h.publish(v, "pod-"+v.VolumeId, false))
	for _, id := range []string{v.VolumeId, "/film", "../../film", "."} {
		h.delete(id)
	}
	h.wantFile(dir+"/f", "reel")
	h.release(v)
	must(h.Tool(nil, "client", "revoke", "film"))
}

func refusals(h *host) {
	r := request("refused", 1<<20)
	for name, value := range map[string]string{"clas": "2", "inodes": "-1", "length": "long", "trashTime": "soon", "memory": "512"} {
		r.Parameters = map[string]string{name: value}
		h.wantError(errOf(h.CreateVolume(h.ctx, r)), codes.InvalidArgument, name)
	}
	r.Parameters = map[string]string{"class": "gold"}
	h.wantError(errOf(h.CreateVolume(h.ctx, r)), codes.NotFound, "varve class list")
	r.Parameters, r.Secrets = nil, nil
	h.wantError(errOf(h.CreateVolume(h.ctx, r)), codes.InvalidArgument, "Secret")

	v := h.create(request("v", 0))
	h.wantError(h.stage(v, map[string]string{"secret": strings.Repeat("other", 8)}), codes.Unavailable, "credential")
	dir, err := h.publish(v, "early", false)
	h.wantError(err, codes.FailedPrecondition, "staged first")
	check(os.Mkdir(dir, 0o755)) // the driver has left none
	check(put(dir+"/f", "kept"))
	h.wantError(h.unpublish(v, dir), codes.Unavailable, "not empty")
	h.wantFile(dir+"/f", "kept")
	h.delete("v")
}

// Package test runs the real driver beside a real cluster, and plays the kubelet. Namespaces stand in for containers.
package test

import (
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
)

func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "pod" {
		runPod()
		return
	}
	os.Exit(testbed.Main(m))
}

var (
	secrets = map[string]string{"secret": "a secret of more than thirty-two characters"}
	shared  = &csi.VolumeCapability{
		AccessType: &csi.VolumeCapability_Mount{Mount: &csi.VolumeCapability_MountVolume{}},
		AccessMode: &csi.VolumeCapability_AccessMode{Mode: csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER},
	}
)

// must panics at an error. Each test has a process of its own.
func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func errOf[T any](_ T, err error) error { return err }

// site is a cluster with a controller.
type site struct {
	*testbed.Cluster
	csi.ControllerClient
	t          *testing.T
	ctx        context.Context
	settings   conf.Cluster
	program    string // varve-csi
	dir        string
	all        string // a mount of the whole file system
	controller *process.Process
}

func newSite(t *testing.T, env ...string) *site {
	process.NeedFuse(t)
	if err := exec.Command("unshare", "--mount", "--pid", "--fork", "true").Run(); err != nil {
		t.Skip("no namespaces: ", err)
	}
	dir := os.TempDir() // of this test alone
	s := &site{t: t, ctx: t.Context(), dir: dir, all: dir + "/all", program: testbed.Build(t, "..", "./cmd/varve-csi", "varve-csi")}
	s.Cluster = &testbed.Cluster{Program: testbed.Program(), Dir: dir + "/cluster", Env: append(testbed.SmallSegments(), env...)}
	t.Cleanup(func() {
		if s.Close(); t.Failed() {
			t.Log(s.Logs())
		}
	})
	check(s.Up("--servers", "1", "--goal", "1", "--mount", s.all))
	s.settings = must(conf.Load(s.Config(), nil)).Cluster
	s.startController()
	s.ControllerClient = csi.NewControllerClient(dial(dir + "/controller.sock"))
	return s
}

func dial(socket string) *grpc.ClientConn {
	soon := backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second}
	return must(grpc.NewClient("unix://"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)),
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: soon, MinConnectTimeout: process.Patience})))
}

func (s *site) start(name string, args ...string) *process.Process {
	p := must(s.Background(nil, name, exec.Command(args[0], args[1:]...)))
	check(p.AwaitLog("msg=serving"))
	return p
}

func (s *site) startController() {
	s.controller = s.start("controller", s.program, "controller", "--endpoint", "unix://"+s.dir+"/controller.sock",
		"--masters", s.settings.Masters[0], "--key-file", s.settings.KeyFile, "--http", "127.0.0.1:0")
}

func (s *site) await(what string, cond func() bool) {
	check(process.Await(process.Patience, what, cond))
}

func (s *site) awaitMetric(p *process.Process, line string) {
	url := regexp.MustCompile(`url=(\S+)`).FindStringSubmatch(p.Log())[1]
	s.await(line, func() bool {
		reply := must(http.Get(url))
		defer reply.Body.Close()
		return strings.Contains(string(must(io.ReadAll(reply.Body))), line+"\n")
	})
}

// awaitNothingLeft waits until no volume, snapshot or credential is there.
func (s *site) awaitNothingLeft() {
	s.t.Helper()
	for _, kind := range []string{"volumes", "snapshots", "csi-deleted"} {
		s.await(kind+" is empty", func() bool {
			entries, err := os.ReadDir(s.all + "/kubernetes/" + kind)
			return err == nil && len(entries) == 0 || os.IsNotExist(err)
		})
	}
	if out := must(s.Tool(nil, "client", "list", "--json")); strings.Contains(out, `"added"`) {
		s.t.Errorf("credentials are left: %s", out)
	}
}

func (s *site) wantError(err error, code codes.Code, text string) {
	s.t.Helper()
	if status.Code(err) != code || !strings.Contains(err.Error(), text) {
		s.t.Errorf("got %v, want %v with %q", err, code, text)
	}
}

func (s *site) wantFile(name, text string) {
	s.t.Helper()
	if got, err := os.ReadFile(name); err != nil || string(got) != text {
		s.t.Errorf("%s has %.50q (%v), want %.50q", name, got, err, text)
	}
}

func put(name, text string) error { return os.WriteFile(name, []byte(text), 0o644) }

// data is a volume as the operator sees it.
func (s *site) data(id string) string { return s.all + "/kubernetes/volumes/" + id + "/data" }

func request(name string, size int64) *csi.CreateVolumeRequest {
	return &csi.CreateVolumeRequest{
		Name: name, CapacityRange: &csi.CapacityRange{RequiredBytes: size}, VolumeCapabilities: []*csi.VolumeCapability{shared}, Secrets: secrets,
	}
}

func (s *site) create(r *csi.CreateVolumeRequest) *csi.Volume {
	return must(s.CreateVolume(s.ctx, r)).Volume
}

func (s *site) delete(id string) { must(s.DeleteVolume(s.ctx, &csi.DeleteVolumeRequest{VolumeId: id})) }

// host is a node, with the driver and the mounter in mount namespaces of their own.
type host struct {
	*site
	csi.NodeClient
	name, socket, kubelet, state string
	driver, mounter              *process.Process
}

func (s *site) newHost(name string) *host {
	dir := s.dir + "/" + name
	h := &host{site: s, name: name, socket: dir + "/csi.sock", kubelet: dir + "/kube let", state: dir + "/state"}
	check(os.MkdirAll(h.kubelet, 0o755))
	check(unix.Mount(h.kubelet, h.kubelet, "", unix.MS_BIND, ""))
	check(unix.Mount("", h.kubelet, "", unix.MS_SHARED, ""))
	h.startMounter()
	h.startDriver("first")
	h.NodeClient = csi.NewNodeClient(dial(h.socket))
	return h
}

func (h *host) startMounter() {
	h.mounter = h.start(h.name+"-mounter", "unshare", "--mount", "--propagation=unchanged", h.program, "mounter", "--state", h.state)
}

// startDriver gives it a varve that ends with the name of an image, and that nobody else sees. It has no cluster key.
func (h *host) startDriver(image string) {
	const script = `mount -t tmpfs image "$0"; cp "$1" "$0/varve"; printf %s "$2" >>"$0/varve"; shift 2; PATH=$0 exec "$@"`
	h.driver = h.start(h.name, "unshare", "--mount", "--propagation=unchanged", "--pid", "--kill-child", "--mount-proc",
		"sh", "-ec", script, h.Dir, h.Program, image,
		h.program, "node", "--endpoint", h.socket, "--state", h.state, "--masters", h.settings.Masters[0], "--http", "127.0.0.1:0")
}

func (h *host) staging(v *csi.Volume) string { return h.kubelet + "/staged-" + v.VolumeId }

func (h *host) stage(v *csi.Volume, secrets map[string]string) error {
	return errOf(h.NodeStageVolume(h.ctx, &csi.NodeStageVolumeRequest{
		VolumeId: v.VolumeId, StagingTargetPath: h.staging(v), VolumeCapability: shared, VolumeContext: v.VolumeContext, Secrets: secrets,
	}))
}

func (h *host) unstage(v *csi.Volume) error {
	return errOf(h.NodeUnstageVolume(h.ctx, &csi.NodeUnstageVolumeRequest{VolumeId: v.VolumeId, StagingTargetPath: h.staging(v)}))
}

func (h *host) publish(v *csi.Volume, pod string, readOnly bool) (string, error) {
	target := h.kubelet + "/" + pod
	return target, errOf(h.NodePublishVolume(h.ctx, &csi.NodePublishVolumeRequest{
		VolumeId: v.VolumeId, StagingTargetPath: h.staging(v), TargetPath: target, VolumeCapability: shared, Readonly: readOnly,
	}))
}

func (h *host) unpublish(v *csi.Volume, target string) error {
	return errOf(h.NodeUnpublishVolume(h.ctx, &csi.NodeUnpublishVolumeRequest{VolumeId: v.VolumeId, TargetPath: target}))
}

// use stages and publishes.
func (h *host) use(v *csi.Volume) string {
	check(h.stage(v, secrets))
	return must(h.publish(v, "pod-"+v.VolumeId, false))
}

// release undoes use.
func (h *host) release(v *csi.Volume) {
	check(h.unpublish(v, h.kubelet+"/pod-"+v.VolumeId))
	check(h.unstage(v))
}

func (h *host) wantClean() {
	h.t.Helper()
	table := strings.ReplaceAll(string(must(os.ReadFile("/proc/self/mounts"))), `\040`, " ")
	state, processes := must(os.ReadDir(h.state+"/volumes")), h.mounter.Children()
	if len(state)+len(processes) > 0 || strings.Contains(table, h.kubelet+"/") {
		h.t.Errorf("left are state %v, processes %v, or mounts in\n%s", state, processes, table)
	}
}

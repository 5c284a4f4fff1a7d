package test

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
)

// nodeNetwork connects the guest and its pods. It also does what kube-proxy would for the API server's service.
const nodeNetwork = `ip tuntap add node mode tap; ip address add 192.0.2.1/30 dev node; ip link set node up
ip route add 192.0.2.64/26 via 192.0.2.2
nft 'add table services; add chain services in { type nat hook prerouting priority 0; }
  add rule services in ip daddr 192.0.2.129 tcp dport 443 dnat to 192.0.2.1:6443'`

// writerPod appends synced lines to a file of its name, and a last one when it is stopped. The first error ends it.
const writerPod = `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": %q}, "spec": {"restartPolicy": "Never",
 "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}],
 "containers": [{"name": "c", "image": "localhost/busybox:1", "volumeMounts": [{"name": "data", "mountPath": "/data"}],
  "securityContext": {"runAsUser": 1000}, "command": ["busybox", "sh", "-ec",
   "exec >>/data/%[1]s; trap 'echo last; exit' TERM; while sleep 2; do echo line; sync /data/%[1]s; done"]}]}}`

// shellPod is for commands on the node.
const shellPod = `{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "shell"}, "spec": {"hostPID": true, "hostNetwork": true,
 "containers": [{"name": "c", "image": "localhost/busybox:1", "securityContext": {"privileged": true}}]}}`

// newGuestSite starts a cluster that the guest can reach, Kubernetes, and the guest.
func newGuestSite(t *testing.T, guest string) *site {
	dir := os.TempDir()
	s := &site{t: t, ctx: t.Context(), dir: dir, all: dir + "/all", program: testbed.Build(t, "..", "./cmd/varve-csi", "varve-csi")}
	s.Cluster = &testbed.Cluster{Program: testbed.Program(), Dir: dir + "/cluster", Env: testbed.SmallSegments()}
	t.Cleanup(func() {
		events, _ := kubectl("", "get", "events,pods", "-A")
		if s.Close(); t.Failed() {
			t.Log(s.Logs(), events)
		}
	})
	check(exec.Command("sh", "-ec", nodeNetwork).Run())
	check(os.Mkdir(s.Dir, 0o700))
	check(os.Mkdir(dir+"/disk", 0o700))
	check(os.WriteFile(dir+"/cluster.key", []byte(testbed.Key), 0o600))
	check(put(s.Config(), fmt.Sprintf(`cluster = {key-file = "%s/cluster.key", masters = ["192.0.2.1"]}
		master = {dir = "%[1]s/master"}
		chunkd = {dirs = ["%[1]s/disk"], limit = "1GiB", masters = ["192.0.2.1"]}
		mount = {state = "%[1]s/mount"}`, dir)))
	for _, role := range []string{"master", "chunkd"} {
		must(s.Daemon(nil, role, role, "--config", s.Config()))
	}
	s.startKubernetes()
	s.run("kube-scheduler --kubeconfig=admin --leader-elect=false --secure-port=0")
	check(s.Mount(nil, s.all))
	must(s.Background(nil, "guest", exec.Command("../../test/suites/vm/node.sh", guest, dir, s.Program, s.program)))
	return s
}

// awaitGuest has the patience for an emulated machine.
func (s *site) awaitGuest(what string, cond func() bool) {
	s.t.Helper()
	s.t.Log(what)
	check(process.Await(20*time.Minute, what, func() bool {
		time.Sleep(2 * time.Second)
		return cond()
	}))
}

// TestKubelet installs the driver as the manual says, and has pods use a claim while its parts are replaced.
func TestKubelet(t *testing.T) {
	guest := os.Getenv("VARVE_GUEST")
	if guest == "" {
		t.Skip("'make test-kubelet' runs it")
	}
	s := newGuestSite(t, guest)
	kube("apply -k ../deploy")
	const drop = `{"op":"remove","path":"/spec/template/spec/containers/2"}` // the guest has no resizer and no snapshotter
	kube("-n varve patch deployment varve-controller --type=json -p [" + drop + "," + drop + "]")
	kube("-n varve create secret generic varve-cluster-key --from-file=" + s.dir + "/cluster.key")
	kube("-n varve create secret generic varve-volumes --from-literal=secret=" + rand.Text() + rand.Text())
	kube(`-n varve patch secret varve-volumes -p {"metadata":{"finalizers":["varvefs.github.io/volumes"]}}`)
	s.awaitGuest("the node registers", func() bool { return kube("get nodes -o name") != "" })
	kube("taint node node node.kubernetes.io/not-ready-")
	for _, object := range []string{manualExample("{name: data}"), fmt.Sprintf(writerPod, "first"), shellPod} {
		must(kubectl(object, "apply", "-f", "-"))
	}
	kube("wait --timeout=20m --for=jsonpath={.status.phase}=Bound pvc/data")
	data := s.data(kube("get pvc data -o jsonpath={.spec.volumeName}")) + "/"
	written := func(pod string) string {
		text, _ := os.ReadFile(data + pod)
		return string(text)
	}
	writes := func(pod, when string) {
		before := len(written(pod))
		s.awaitGuest("a pod writes "+when, func() bool { return len(written(pod)) > before+10 })
	}
	writes("first", "to its claim")
	kube("-n varve delete pod -l app.kubernetes.io/name=varve-node")
	writes("first", "after the node's driver was deleted")

	const mounter = "$(ps | awk '/varve-csi [m]ounter/ { print $1 }')"
	onNode := func(script string) (string, error) {
		return kubectl("", "exec", "shell", "--", "busybox", "sh", "-c", script)
	}
	if group := must(onNode("cat /proc/1/root/sys/fs/cgroup$(cut -c4- /proc/" + mounter + "/cgroup)/memory.oom.group")); group != "0" {
		t.Errorf("memory.oom.group of the mounter is %q", group)
	}
	_, _ = onNode("kill -9 " + mounter + " $(pidof kubelet)") // whose answer would come through the kubelet
	must(kubectl(fmt.Sprintf(writerPod, "second"), "apply", "-f", "-"))
	writes("second", "after mounter and kubelet were killed")
	kube("wait --timeout=10m --for=jsonpath={.status.phase}=Failed pod/first")
	if kube("delete pod first second"); !strings.HasSuffix(written("second"), "line\nlast\n") {
		t.Errorf("the stopped pod has left %q", written("second"))
	}
	kube("delete pvc data")
	s.awaitGuest("the volume is unstaged and deleted", func() bool {
		return kube("get pv -o name") == "" && !strings.Contains(must(onNode("cat /proc/1/mounts")), "fuse.varve")
	})
	s.awaitNothingLeft()

	kube("delete -k ../deploy -l !varvefs.github.io/keep")
	kube("wait --for=jsonpath={.status.phase}=Active namespace/varve")
	kube("delete --wait=false namespace varve")
	kube("-n varve wait --timeout=10m --for=jsonpath={.metadata.deletionTimestamp} secret/varve-volumes") // and is still there
}

package test

import (
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
)

func kubectl(input string, args ...string) (string, error) {
	var complaints strings.Builder
	cmd := exec.Command("kubectl", append([]string{"--warnings-as-errors", "--cache-dir", os.TempDir() + "/kubectl"}, args...)...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &complaints
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", cmd, err, &complaints)
	}
	return strings.TrimSpace(string(out)), err
}

// kube runs kubectl with the words of a line.
func kube(line string) string { return must(kubectl("", strings.Fields(line)...)) }

func (s *site) kubeconfig(name, token string) string {
	check(put(s.dir+"/"+name, fmt.Sprintf(`{apiVersion: v1, kind: Config, current-context: c,
 clusters: [{name: c, cluster: {server: "https://192.0.2.1:6443", certificate-authority: apiserver.crt}}],
 users: [{name: u, user: {token: %q}}], contexts: [{name: c, context: {cluster: c, user: u}}]}`, token)))
	return s.dir + "/" + name
}

// run starts a server with the words of a line, in the test's directory.
func (s *site) run(line string) {
	words := strings.Fields(line)
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Dir, cmd.Env = s.dir, []string{} // the provisioner would prefer KUBECONFIG to its flag
	must(s.Background(nil, words[0], cmd))
}

func (s *site) awaitSlowly(what string, cond func() bool) {
	s.await(what, func() bool {
		time.Sleep(2 * time.Second)
		return cond()
	})
}

func (s *site) startKubernetes() {
	token := rand.Text()
	check(put(s.dir+"/tokens", token+",admin,admin,system:masters\n"))
	s.t.Setenv("KUBECONFIG", s.kubeconfig("admin", token))
	s.run("etcd --data-dir=etcd --listen-client-urls=http://127.0.0.1:2379 --advertise-client-urls=http://127.0.0.1:2379")
	s.run(`kube-apiserver --etcd-servers=http://127.0.0.1:2379 --cert-dir=. --kubelet-preferred-address-types=InternalIP --advertise-address=192.0.2.1
		--token-auth-file=tokens --authorization-mode=RBAC --allow-privileged --service-cluster-ip-range=192.0.2.128/25
		--service-account-issuer=test --service-account-key-file=apiserver.key --service-account-signing-key-file=apiserver.key`)
	s.awaitSlowly("the API server is ready", func() bool { return errOf(kubectl("", "get", "--raw", "/readyz")) == nil })
	s.run(`kube-controller-manager --kubeconfig=admin --leader-elect=false --secure-port=0 --root-ca-file=apiserver.crt
		--controllers=persistentvolume-binder,pvc-protection,pv-protection,serviceaccount,deployment,replicaset,daemonset,resourcequota,root-ca-cert-publisher,namespace,garbagecollector`)
}

// useClaim does what the kubelet would for a pod with a claim.
func (h *host) useClaim(name string) (*csi.Volume, string) {
	kube("wait --timeout=2m --for=jsonpath={.status.phase}=Bound pvc/" + name)
	var pv struct {
		VolumeHandle       string
		VolumeAttributes   map[string]string
		NodeStageSecretRef struct{ Name, Namespace string }
	}
	check(json.Unmarshal([]byte(kube("get pv -o jsonpath={.spec.csi} "+kube("get pvc -o jsonpath={.spec.volumeName} "+name))), &pv))
	var secret map[string]string
	ref := pv.NodeStageSecretRef
	check(json.Unmarshal([]byte(kube("get secret -o jsonpath={.data} -n "+ref.Namespace+" "+ref.Name)), &secret))
	for name, value := range secret {
		secret[name] = string(must(base64.StdEncoding.DecodeString(value)))
	}
	v := &csi.Volume{VolumeId: pv.VolumeHandle, VolumeContext: pv.VolumeAttributes}
	check(h.stage(v, secret))
	return v, must(h.publish(v, "pod-"+v.VolumeId, false))
}

// manualExample returns the manual's YAML that has a text.
func manualExample(with string) string {
	page := string(must(os.ReadFile("../../docs/operating/kubernetes.md")))
	for _, e := range regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(page, -1) {
		if strings.Contains(e[1], with) {
			return e[1]
		}
	}
	panic("no example has " + with)
}

// TestKubernetes applies the manifests and the manual's examples. The provisioner has the manifests' flags and rights.
func TestKubernetes(t *testing.T) {
	if os.Getenv("VARVE_KUBERNETES") == "" {
		t.Skip("'make test-kubernetes' runs it")
	}
	h := newSite(t).newHost("node")
	h.startKubernetes()
	t.Log(kube("version"), "\n", kube("apply -k ../deploy"))
	kube("-n varve create secret generic varve-volumes --from-literal=secret=" + rand.Text() + rand.Text())
	must(kubectl("apiVersion: v1\nkind: Node\nmetadata: {name: node, labels: {kubernetes.io/os: linux}}", "apply", "-f", "-"))
	h.awaitSlowly("three pods are admitted", func() bool { return len(strings.Fields(kube("-n varve get pods -o name"))) == 3 })
	for _, owner := range []string{"deployment/varve-controller", "daemonset/varve-node", "daemonset/varve-mounter"} {
		args := kube("-n varve get -o jsonpath={.spec.template.spec.containers[0].args[*]} " + owner)
		check(exec.Command(h.program, strings.Fields(strings.ReplaceAll(args, "$(MAX_VOLUMES)", "0")+" --help")...).Run())
	}

	check(os.Mkdir(h.all+"/film", 0o755))
	must(h.Tool(nil, "client", "add", "film", "--path", "/film", "--out", h.dir+"/credential"))
	kube("-n varve create secret generic film --from-file=" + h.dir + "/credential")
	must(kubectl(manualExample("volumeHandle"), "apply", "-f", "-"))
	film, dir := h.useClaim("film")
	check(put(dir+"/f", "reel"))
	h.release(film)
	h.wantFile(h.all+"/film/f", "reel")
	must(h.Tool(nil, "client", "revoke", "film"))

	h.kubeconfig("sidecar", kube("-n varve create token varve-controller"))
	h.run("csi-provisioner " + kube("-n varve get deployment/varve-controller -o jsonpath={.spec.template.spec.containers[1].args[*]}") +
		" --kubeconfig=sidecar --leader-election-namespace=varve --csi-address=" + h.dir + "/controller.sock")
	claim := manualExample("{name: data}")
	must(kubectl(claim, "apply", "-f", "-"))
	v, dir := h.useClaim("data")
	check(put(dir+"/f", "claimed"))
	must(kubectl(strings.Replace(claim, "{name: data}", "{name: copy}", 1)+"  dataSource: {kind: PersistentVolumeClaim, name: data}\n", "apply", "-f", "-"))
	clone, dir := h.useClaim("copy")
	h.wantFile(dir+"/f", "claimed")
	t.Log(kube("get pv"))
	h.release(v)
	h.release(clone)
	kube("delete --timeout=2m pvc data copy")
	h.awaitNothingLeft()
	if log := string(must(os.ReadFile(h.Dir + "/csi-provisioner.log"))); strings.Contains(log, "forbidden") {
		t.Errorf("the provisioner lacks a right:\n%s", log)
	}
}

// Package plan builds the six-machine deployment of docs/operating/deployment.md with test/rig/testbed: two masters, a
// metalogger, two chunkservers and a client, each a host of test/rig/lan. They start from the files in packaging/: the
// configuration, /etc/hosts, and the command lines of the systemd units. The client has nothing but a credential; tools
// run on a seventh host, Operator. test/suites/ha injects faults into the deployment; perf/takeover measures it. A Plan
// belongs to one goroutine.
package plan

import (
	"bufio"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/testbed"
	"github.com/varvefs/varve/wire"
)

// Operator is a host with the cluster key that runs no daemon, so that tools work whichever server fails.
const Operator = "operator"

// Plan is a cluster that is deployed on six hosts, as in docs/operating/deployment.md.
type Plan struct {
	*testbed.Cluster // its hosts are named as in packaging/six-machines/hosts

	VIP netip.Addr
	Key []byte // of the cluster

	o     Options
	units map[string]*Unit // by HOST/UNIT, such as "master1/varve-master"
}

// Options has the paths that a Plan needs, and its deviations from the documented deployment.
type Options struct {
	Packaging string            // path of the repository's directory packaging/
	Binary    string            // path of varve
	Dir       string            // for the machines' files
	Disk      int64             // size in bytes of each voter's own file system, in a sparse file; 0: none
	Replace   map[string]string // texts to replace in varve.toml, from old to new

	Single      bool // master1 is the only voter, and there is no virtual address
	KeyOnClient bool // the client has the cluster key, as it must with a version that knows no credentials
}

// Unit is the process of one systemd unit on one host. For a master that is the supervisor.
type Unit = process.Process

// roles lists the systemd unit that each server runs.
var roles = []struct{ host, unit string }{
	{"metalogger", "varve-metalogger"}, {"master1", "varve-master"}, {"master2", "varve-master"},
	{"chunk1", "varve-chunkd"}, {"chunk2", "varve-chunkd"},
}

// others matches the parts of varve.toml that Options.Single removes: the other voters and the virtual address.
var others = regexp.MustCompile(`(?m)^(voters|vip) = .*$|"mfsmaster:9421", |, "master2:942[01]"`)

// New builds the machines and installs the files; nothing runs yet.
func New(o Options) (*Plan, error) {
	p := &Plan{Cluster: &testbed.Cluster{Program: filepath.Join(o.Dir, "varve"), Dir: o.Dir}, o: o, units: map[string]*Unit{}}
	hosts, err := os.ReadFile(filepath.Join(o.Packaging, "six-machines", "hosts"))
	if err != nil {
		return nil, err
	}
	config, err := os.ReadFile(filepath.Join(o.Packaging, "six-machines", "varve.toml"))
	if err != nil {
		return nil, err
	}
	// The test machine has no user "varve", so the daemons run as "nobody", which is unprivileged, too.
	const user, nobody = `user = "varve"`, 65534
	text := strings.Replace(string(config), user, `user = "nobody"`, 1)
	if o.Single {
		text = others.ReplaceAllString(text, "")
	}
	for from, to := range o.Replace {
		if !strings.Contains(text, from) {
			return nil, fmt.Errorf("varve.toml has no %q", from)
		}
		text = strings.ReplaceAll(text, from, to)
	}
	if err := errors.Join(os.Chmod(o.Dir, 0o755), p.Install(o.Binary)); err != nil {
		return nil, err
	}
	p.Key, _ = hex.DecodeString(testbed.Key)
	for _, line := range strings.Split(string(hosts)+"10.77.0.99 "+Operator, "\n") {
		addr, name, ok := strings.Cut(line, " ")
		if !ok || strings.HasPrefix(line, "#") {
			continue
		}
		if name == "mfsmaster" {
			p.VIP = netip.MustParseAddr(addr)
			continue
		}
		files := map[string]string{"/etc/hosts": "127.0.0.1 localhost\n" + string(hosts)}
		keyed := name != "client" || o.KeyOnClient
		if keyed {
			files["/etc/varve/varve.toml"], files["/etc/varve/cluster.key"] = text, testbed.Key+"\n"
			files["/etc/varve/http.token"] = "the-token-of-the-plan\n"
		}
		h, err := p.AddHost(name, addr, files)
		if err == nil && keyed {
			state := h.Root() + "/var/lib/varve"
			err = errors.Join(os.MkdirAll(state, 0o755), os.Chown(state, nobody, nobody))
		}
		if err != nil {
			p.Close()
			return nil, err
		}
	}
	return p, nil
}

// Install copies a program to p.Program, where all hosts and users can run it. It replaces the previous one atomically.
func (p *Plan) Install(binary string) error {
	if out, err := exec.Command("install", binary, p.Program+".new").CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return os.Rename(p.Program+".new", p.Program)
}

// Start starts all daemons, waits for a leader and both chunkservers, and gives the client a credential if it has no
// key.
func (p *Plan) Start() error {
	for _, r := range roles {
		if p.o.Single && (r.host == "metalogger" || r.host == "master2") {
			continue
		}
		if err := p.StartUnit(r.host, r.unit); err != nil {
			return err
		}
	}
	err := p.AwaitStatus(p.Hosts[Operator], time.Minute, "a leader with two chunkservers", func(s *wire.Status) bool {
		leads := func(m wire.MasterStatus) bool { return m.Role == "leader" }
		return testbed.ServersUp(s) == 2 && slices.ContainsFunc(s.Masters, leads)
	})
	if err != nil || p.o.KeyOnClient {
		return err
	}
	return p.giveCredential()
}

// giveCredential installs an administrator's credential for the root directory on the host "client".
func (p *Plan) giveCredential() error {
	const name = "/etc/varve/client.credential"
	if _, err := p.Varve(Operator, "client", "add", "client", "--path", "/", "--admin", "--out", name); err != nil {
		return err
	}
	to := p.Hosts["client"].Root() + name
	text, err := os.ReadFile(p.Hosts[Operator].Root() + name)
	return errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, text, 0o600))
}

// StartUnit runs the command line of a systemd unit on a host.
func (p *Plan) StartUnit(host, unit string) error {
	line, err := execStart(filepath.Join(p.o.Packaging, "systemd", unit+".service"))
	if err != nil {
		return err
	}
	words := strings.Fields(line)
	if words[0] != "/usr/bin/varve" {
		return fmt.Errorf("%s starts %s", unit, words[0])
	}
	h := p.Hosts[host]
	if err := p.mountDisk(h, unit); err != nil {
		return err
	}
	p.units[host+"/"+unit], err = p.Daemon(h, host+"-"+unit, words[1:]...)
	return err
}

// execStart reads the command line of a unit.
func execStart(name string) (string, error) {
	f, err := os.Open(name)
	if err != nil {
		return "", err
	}
	defer f.Close()
	for s := bufio.NewScanner(f); s.Scan(); {
		if line, ok := strings.CutPrefix(s.Text(), "ExecStart="); ok {
			return line, nil
		}
	}
	return "", fmt.Errorf("%s has no ExecStart", name)
}

// Unit returns the process of a systemd unit on a host, or nil if it was never started.
func (p *Plan) Unit(host, unit string) *Unit { return p.units[host+"/"+unit] }

// Varve runs the binary as a tool on a host.
func (p *Plan) Varve(host string, args ...string) (string, error) {
	return p.Hosts[host].RunFor(latency.Bound(10*time.Second), p.Program, args...)
}

// Mount mounts the file system on the client's /mnt/NAME, passing args to 'varve mount'. It returns the path by which
// this process reaches the mount.
func (p *Plan) Mount(name string, args ...string) (string, error) {
	return p.MountWith(p.Program, name, args...)
}

// MountWith is like Mount, but runs the given binary instead of the one that the daemons run.
func (p *Plan) MountWith(binary, name string, args ...string) (string, error) {
	h, with := p.Hosts["client"], testbed.Cluster{Program: binary, Dir: p.Dir}
	return h.Root() + "/mnt/" + name, with.Mount(h, "/mnt/"+name, args...)
}

// Holders returns the hosts that have the virtual address now.
func (p *Plan) Holders() (names []string) {
	for _, name := range []string{"master1", "master2", "metalogger", "chunk1", "chunk2", "client"} {
		out, err := p.Hosts[name].Run("ip", "-o", "addr", "show", "to", p.VIP.String())
		if err == nil && strings.Contains(out, p.VIP.String()) {
			names = append(names, name)
		}
	}
	return names
}

package up

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/memory"
)

// addresses are the addresses of a 'varve up', kept in DIR so that they are the
// same at the next start where that is possible.
type addresses struct {
	Clients      string   `json:"clients"`
	Chunkservers string   `json:"chunkservers"`
	HTTP         string   `json:"http"`
	Data         []string `json:"data"`
	Metrics      []string `json:"metrics"` // of the chunkservers

	// With --ha: the second master's, and all voters' ports for each other.
	Clients2      string    `json:"clients2,omitempty"`
	Chunkservers2 string    `json:"chunkservers2,omitempty"`
	HTTP2         string    `json:"http2,omitempty"`
	HTTP3         string    `json:"http3,omitempty"` // the metalogger's
	Voters        [3]string `json:"voters"`
	Gossip        [3]string `json:"gossip"`
}

// masters are the addresses of the masters for mounts and tools.
func (p *addresses) masters(ha bool) []string {
	if ha {
		return []string{p.Clients, p.Clients2}
	}
	return []string{p.Clients}
}

// choosePorts takes the addresses of the last start, else the usual ones, else
// any that are free.
func choosePorts(dir string, servers int, ha bool, claims *portClaims) (addresses, error) {
	p := addresses{Clients: loopback(9421), Chunkservers: loopback(9420), HTTP: loopback(9425)}
	name := filepath.Join(dir, "ports.json")
	if b, err := os.ReadFile(name); err == nil {
		if err := json.Unmarshal(b, &p); err != nil {
			return p, fmt.Errorf("%s: %w; remove the file to choose ports anew", name, err)
		}
	}
	for i := len(p.Data); i < servers; i++ {
		p.Data = append(p.Data, loopback(9422+100*i))
	}
	for i := len(p.Metrics); i < servers; i++ {
		p.Metrics = append(p.Metrics, loopback(9428+100*i))
	}
	var err error
	choose := func(addr *string) {
		if err == nil {
			*addr, err = claims.take(*addr)
		}
	}
	choose(&p.Clients)
	choose(&p.Chunkservers)
	choose(&p.HTTP)
	for i := range servers {
		choose(&p.Data[i])
		choose(&p.Metrics[i])
	}
	if ha {
		p.chooseHA(choose)
	}
	if err != nil {
		return p, err
	}
	b, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return p, err
	}
	return p, os.WriteFile(name, append(b, '\n'), 0o600)
}

// chooseHA takes the addresses that only --ha needs.
func (p *addresses) chooseHA(choose func(*string)) {
	usual := func(addr *string, port int) {
		if *addr == "" {
			*addr = loopback(port)
		}
		choose(addr)
	}
	usual(&p.Clients2, 9521)
	usual(&p.Chunkservers2, 9520)
	usual(&p.HTTP2, 9525)
	usual(&p.HTTP3, 9427)
	for i := range p.Voters {
		usual(&p.Voters[i], 9419+100*i)
		usual(&p.Gossip[i], 9426+100*i)
	}
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// portClaims keep every other 'varve up' away from the ports of this one, also while the daemon that listens
// there is being started. A claim is a socket with an abstract name: like a port it belongs to a network
// namespace, and ends with its process.
type portClaims []net.Listener

// Spare ports lie below those that the kernel gives to outgoing connections, which heed no claims.
const firstSpare, lastSpare = 10300, 11999

// take claims addr if it is free, else a spare one.
func (c *portClaims) take(addr string) (string, error) {
	for spare := firstSpare; ; spare++ {
		err := c.claim(addr)
		if err == nil {
			return addr, nil
		}
		if spare > lastSpare {
			return "", fmt.Errorf("no free port on loopback from %d to %d: %w", firstSpare, lastSpare, err)
		}
		addr = loopback(spare)
	}
}

func (c *portClaims) claim(addr string) error {
	claim, err := net.Listen("unix", "@varve-up-"+addr)
	if err != nil {
		return err
	}
	probe, err := net.Listen("tcp", addr)
	if err != nil {
		return errors.Join(err, claim.Close())
	}
	*c = append(*c, claim)
	return probe.Close()
}

func (c *portClaims) release() {
	for _, claim := range *c {
		_ = claim.Close()
	}
	*c = nil
}

// writeConfigs writes the daemons' and the tools' configuration files.
func writeConfigs(a arguments, p addresses) error {
	key := filepath.Join(a.dir, "cluster.key")
	quoted := func(list ...string) string {
		var b []string
		for _, s := range list {
			b = append(b, strconv.Quote(s))
		}
		return strings.Join(b, ", ")
	}
	cluster := fmt.Sprintf("# Written by 'varve up' at every start.\n[cluster]\nmasters = [%s]\nkey-file = %q\n", quoted(p.masters(a.ha)...), key)
	mount := fmt.Sprintf("\n[mount]\nstate = %q\n", filepath.Join(a.dir, "mount"))
	daemons, chunkservers := cluster, []string{p.Chunkservers}
	if a.ha {
		daemons += fmt.Sprintf("voters = [%s]\n", quoted("1="+p.Voters[0], "2="+p.Voters[1], "3="+p.Voters[2]))
		daemons += fmt.Sprintf("seeds = [%s]\n", quoted(p.Gossip[:]...))
		chunkservers = append(chunkservers, p.Chunkservers2)
	}
	daemons += fmt.Sprintf("\n[master]\ndir = %q\nstate = \"\"\nname = \"master\"\nclients = %q\nchunkservers = %q\nhttp = %q\nsync = %q\n\n[metalogger]\ndir = %q\nstate = \"\"\nname = \"metalogger\"\nsync = %q\n\n[chunkd]\nmasters = [%s]\nbackend = %q\nlimit = %q\nshare = %d\nstate = \"\"\n",
		filepath.Join(a.dir, "master"), p.Clients, p.Chunkservers, p.HTTP, a.sync, filepath.Join(a.dir, "metalogger"), a.sync,
		quoted(chunkservers...), a.backend, a.limit, a.servers)
	// The chunkservers share this host or cgroup with each other, the masters and a mount.
	daemons += fmt.Sprintf("read-cache = \"%dMiB\"\n", max(memory.Available()>>20/8/int64(max(a.servers, 1)), 16))
	if err := os.WriteFile(filepath.Join(a.dir, "client.toml"), []byte(cluster+mount), 0o600); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(a.dir, "daemons.toml"), []byte(daemons), 0o600)
}

// ownSettings are the settings that say where a cluster is: 'varve up' chooses them, whatever the environment has for
// another cluster. flagSettings are those for which it has a flag, which overrides the environment as every flag does.
var (
	ownSettings = map[string][]string{
		"cluster":    {"masters", "key-file", "voters", "seeds"},
		"master":     {"dir", "name", "clients", "chunkservers", "http", "id", "raft", "gossip", "vip", "vip-interface", "user"},
		"metalogger": {"dir", "name", "id", "raft", "http", "gossip"},
		"chunkd":     {"dirs", "listen", "advertise", "masters", "http", "gossip"},
		"mount":      {"state"},
	}
	flagSettings = []string{"backend", "sync", "limit"}
)

// childEnviron is the environment for the children of 'varve up'; given reports which flags it has got.
func childEnviron(environ []string, given func(flag string) bool) []string {
	drop := map[string]bool{}
	for _, s := range conf.Default().Settings("") {
		drop[s.Env()] = slices.Contains(ownSettings[s.Section], s.Key) || slices.Contains(flagSettings, s.Key) && given(s.Key)
	}
	return slices.DeleteFunc(append([]string{}, environ...), func(e string) bool {
		name, _, _ := strings.Cut(e, "=")
		return drop[name]
	})
}

// masterChildren are the master, or two of them and a metalogger. They are
// started one after the other and agree on a leader when two of them run.
func masterChildren(a arguments, p addresses) []child {
	config := filepath.Join(a.dir, "daemons.toml")
	first := child{name: "master", args: []string{"master", "--config", config}, order: 3}
	if !a.ha {
		return []child{first}
	}
	first.args = append(first.args, "--id", "1", "--raft", p.Voters[0], "--gossip", p.Gossip[0])
	second := child{name: "master2", order: 3, args: []string{"master", "--config", config, "--id", "2", "--raft", p.Voters[1], "--gossip", p.Gossip[1], "--name", "master2",
		"--dir", filepath.Join(a.dir, "master2"), "--clients", p.Clients2, "--chunkservers", p.Chunkservers2, "--http", p.HTTP2}}
	third := child{name: "metalogger", order: 4, args: []string{"metalogger", "--config", config, "--id", "3", "--raft", p.Voters[2], "--gossip", p.Gossip[2], "--http", p.HTTP3}}
	return []child{first, second, third}
}

// chunkdChild is a chunkserver. If the environment names an SSD, it gets a directory of its own there.
func chunkdChild(a arguments, p addresses, i int) child {
	name := fmt.Sprintf("chunkd%d", i+1)
	c := child{name: name, order: 2, args: []string{"chunkd", "--config", filepath.Join(a.dir, "daemons.toml"),
		"--dirs", filepath.Join(a.dir, name), "--listen", p.Data[i], "--http", p.Metrics[i]}}
	if ssd := os.Getenv("VARVE_CHUNKD_SSD"); ssd != "" {
		ssd = filepath.Join(ssd, name)
		_ = os.MkdirAll(ssd, 0o700) // the chunkserver reports a directory that is missing
		c.args = append(c.args, "--ssd", ssd)
	}
	return c
}

func mountChild(a arguments) child {
	args := []string{"mount", "--foreground", "--config", filepath.Join(a.dir, "client.toml")}
	if a.options != "" {
		args = append(args, "-o", a.options)
	}
	return child{name: "mount", order: 1, mount: a.mount, args: append(args, a.mount)}
}

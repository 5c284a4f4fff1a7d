// Package supervisor runs a master as a child process. The parent holds the virtual addresses, restarts the child, and
// sends the failure notice to the other voters when it dies.
package supervisor

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/VictoriaMetrics/metrics"
	"github.com/varvefs/varve/cmd/varve/internal/accounts"
	"github.com/varvefs/varve/cmd/varve/internal/daemon"
	"github.com/varvefs/varve/cmd/varve/internal/election"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/gossip"
	"github.com/varvefs/varve/guard"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/keyfile"
	"github.com/varvefs/varve/vip"
)

// Run runs this very command again as a child and watches over it.
func Run(ctx context.Context, f *conf.File, q election.Quorum, keys *auth.Keyring) error {
	log := daemon.Logger(f.Cluster.Log).With("process", "supervisor")
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s := &launcher{f: f, ready: make(chan error, 1)}
	cfg := guard.Config{Log: log, Command: s.command, Started: s.started, Final: daemon.ExitRefused}
	if len(f.Master.VIP) > 0 {
		set := metrics.NewSet()
		agent, err := openVIP(f, log, set)
		if err != nil {
			return err
		}
		defer agent.Close()
		cfg.Addresses, cfg.Concerns, cfg.Metrics = agent, vipConcerns(ctx, agent), set.WritePrometheus
	}
	if len(q.Voters) > 1 && f.Master.Gossip != "" {
		go keyfile.Watch(ctx, keys, slog.New(slog.DiscardHandler)) // the master logs the same
		cfg.Obituary = func(term uint64, others []string) {
			all := slices.Sorted(slices.Values(slices.Concat(election.Seeds(f, q), others)))
			sendObituaries(f, q, keys.Now(), term, slices.Compact(all), log)
		}
	}
	var failed error
	var once sync.WaitGroup
	once.Go(func() { // the first start is the parent's business, or the reason to give up
		select {
		case failed = <-s.ready:
			if failed != nil {
				cancel()
			}
		case <-ctx.Done():
		}
	})
	err := guard.Run(ctx, cfg)
	cancel()
	once.Wait()
	if guard.EndedWith(err, daemon.ExitRefused) {
		if failed == nil {
			return daemon.ErrChildRefused
		}
		return daemon.Refusal{Err: failed}
	}
	return cmp.Or(failed, err)
}

// Check returns the error that the settings would cause at the start of the child.
func Check(f *conf.File) (err error) {
	if f.Master.User != "" {
		_, err = credential(f.Master.User)
	}
	return err
}

// launcher makes the child's command and hears whether it is ready.
type launcher struct {
	f     *conf.File
	ready chan error // takes the outcome of the first start

	mu     sync.Mutex
	pr, pw *os.File // pipe of the start under way
	told   bool
}

func (s *launcher) command() (*exec.Cmd, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(self, os.Args[1:]...)
	cmd.Args[0] = os.Args[0]
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	// A group of its own: Ctrl-C at the terminal is for the supervisor alone.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if s.f.Master.User != "" {
		if cmd.SysProcAttr.Credential, err = credential(s.f.Master.User); err != nil {
			return nil, err
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pr, s.pw, err = os.Pipe(); err != nil {
		return nil, err
	}
	cmd.ExtraFiles = []*os.File{s.pw}
	for _, e := range os.Environ() {
		if len(e) <= len(daemon.ReadyEnv) || e[:len(daemon.ReadyEnv)+1] != daemon.ReadyEnv+"=" {
			cmd.Env = append(cmd.Env, e)
		}
	}
	cmd.Env = append(cmd.Env, daemon.ReadyEnv+"=3")
	return cmd, nil
}

// started passes the word of the first child on to who started the supervisor.
func (s *launcher) started(int) {
	s.mu.Lock()
	_ = s.pw.Close()
	r, first := s.pr, !s.told
	s.told = true
	s.mu.Unlock()
	text, err := daemon.WaitReady(r)
	if !first {
		return
	}
	if err == nil {
		daemon.NotifyParent(text, nil)
	}
	s.ready <- err
}

func credential(name string) (*syscall.Credential, error) {
	u, err := accounts.Users.Lookup(name)
	if err != nil {
		return nil, fmt.Errorf("master.user: %w; make it with 'useradd --system', or name another one", err)
	}
	return &syscall.Credential{Uid: u.ID, Gid: u.GID}, nil
}

func openVIP(f *conf.File, log *slog.Logger, set *metrics.Set) (*vip.Agent, error) {
	var list []netip.Prefix
	for _, text := range f.Master.VIP {
		p, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("master.vip: %w", err)
		}
		list = append(list, p)
	}
	return vip.Open(vip.Config{Addresses: list, Interface: f.Master.VIPInterface, Log: log, Metrics: set})
}

// vipConcerns are the agent's alarms as sentences, which end with ctx.
func vipConcerns(ctx context.Context, agent *vip.Agent) <-chan string {
	sentences := make(chan string)
	go func() {
		for {
			var e vip.Event
			select {
			case e = <-agent.Events():
			case <-ctx.Done():
				return
			}
			if !e.Foreign {
				continue
			}
			text := fmt.Sprintf("Another host, whose hardware address is %v, answers for the virtual address %v: take it away there, or mounts may reach the wrong host.", e.MAC, e.Addr)
			select {
			case sentences <- text:
			case <-ctx.Done():
				return
			}
		}
	}()
	return sentences
}

// obituaryPatience is how long the failure notice is sent to the others, again and again if they do
// not answer; after that they have waited out the lease.
const obituaryPatience = 2 * time.Second

// noticeKeys are the keys with which a failure notice is tried. No leader tells the supervisor which one is in use:
// a key that is gone from the files comes last.
func noticeKeys(keys *auth.Keys) []*auth.ClusterKey {
	if first := keys.InUse(); !keys.Files.Has(first.Pin) {
		return append(slices.Clone(keys.Held[1:]), first)
	}
	return keys.Held
}

// sendObituaries notifies all others at once that the master which led term is dead.
func sendObituaries(f *conf.File, q election.Quorum, keys *auth.Keys, term uint64, others []string, log *slog.Logger) {
	ctx, cancel := context.WithTimeout(context.Background(), obituaryPatience)
	defer cancel()
	var wg sync.WaitGroup
	for _, addr := range others {
		wg.Go(func() {
			for ctx.Err() == nil {
				for _, key := range noticeKeys(keys) {
					err := gossip.SendObituary(ctx, addr, f.Cluster.Name, key.Secret(), q.ID, term)
					if err == nil {
						return
					}
					log.Debug("the notice that a master has died was not taken", "by", addr, "err", err)
				}
				select {
				case <-ctx.Done():
				case <-time.After(50 * time.Millisecond):
				}
			}
		})
	}
	wg.Wait()
}

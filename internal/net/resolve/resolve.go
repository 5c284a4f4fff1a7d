// Package resolve connects to hosts by name while name servers fail. It asks the next name server long before the
// system's resolver would, and remembers the last addresses of each name. An outdated address does no harm, since every
// connection proves a key. Packages link, gossip and routes call it. The process has one table of names, under one lock.
package resolve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	freshWait   = 50 * time.Millisecond  // for a lookup, before the last addresses are used
	serverWait  = 500 * time.Millisecond // for a name server, before the next one is asked as well
	addressWait = 300 * time.Millisecond // for one of several addresses, before the next one is dialed as well
)

var process = newTable(func(name string) ([]string, error) { return ask(name, systemResolvers()) })

// Host returns the addresses of a host, which may be an address itself.
func Host(ctx context.Context, host string) ([]string, error) { return process.host(ctx, host) }

// Known lists the remembered addresses of the hosts in addrs, for Learn in another process.
func Known(addrs []string) string { return process.list(addrs) }

// Learn remembers the addresses in text, a result of Known from another process.
func Learn(text string) { process.learn(text) }

// Dial is d.DialContext with the addresses of Host.
func Dial(ctx context.Context, d net.Dialer, network, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || strings.HasPrefix(network, "unix") || literal(host) {
		return d.DialContext(ctx, network, addr)
	}
	ips, err := Host(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	return Hedge(ctx, ips, addressWait, func(ctx context.Context, ip string) (net.Conn, error) {
		return d.DialContext(ctx, network, net.JoinHostPort(ip, port))
	}, func(c net.Conn) { _ = c.Close() })
}

func literal(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil || host == ""
}

type table struct {
	ask func(name string) ([]string, error)

	mu      sync.Mutex
	known   map[string][]string
	running map[string]*lookup
}

// lookup outlives the callers that give up on it, so that their next attempt has its result.
type lookup struct {
	began time.Time
	done  chan struct{}
	err   error
}

func newTable(ask func(string) ([]string, error)) *table {
	return &table{ask: ask, known: map[string][]string{}, running: map[string]*lookup{}}
}

func (t *table) host(ctx context.Context, name string) ([]string, error) {
	if literal(name) {
		return []string{name}, nil
	}
	l := t.start(name)
	var late <-chan time.Time
	if t.last(name) != nil {
		late = time.After(freshWait - time.Since(l.began))
	}
	select {
	case <-l.done:
	case <-late:
	case <-ctx.Done():
		return nil, fmt.Errorf("lookup %s: no name server answers: %w", name, ctx.Err())
	}
	if ips := t.last(name); ips != nil {
		return ips, nil
	}
	return nil, l.err
}

func (t *table) last(name string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.known[name]
}

func (t *table) start(name string) *lookup {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l := t.running[name]; l != nil {
		return l
	}
	l := &lookup{began: time.Now(), done: make(chan struct{})}
	t.running[name] = l
	go func() {
		defer close(l.done)
		ips, err := t.ask(name)
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.running, name)
		if l.err = err; err == nil {
			t.known[name] = ips
		}
	}()
	return l
}

func (t *table) list(addrs []string) string {
	var text strings.Builder
	for _, addr := range addrs {
		name, _, _ := net.SplitHostPort(addr)
		if ips := t.last(name); ips != nil {
			fmt.Fprintln(&text, name, strings.Join(ips, " "))
		}
	}
	return text.String()
}

func (t *table) learn(text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 1 && t.known[words[0]] == nil {
			t.known[words[0]] = words[1:]
		}
	}
}

// ask returns the first answer of the resolvers. That a name does not exist counts as an answer only from the first
// resolver.
func ask(name string, resolvers []*net.Resolver) ([]string, error) {
	type answer struct {
		ips []string
		err error
	}
	a, err := Hedge(context.Background(), resolvers, serverWait, func(ctx context.Context, r *net.Resolver) (answer, error) {
		ips, err := r.LookupHost(ctx, name)
		if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound && r == resolvers[0] {
			return answer{err: err}, nil
		}
		return answer{ips: ips}, err
	}, func(answer) {})
	if err != nil {
		return nil, err
	}
	return a.ips, a.err
}

// systemResolvers are the system's own, and one for each name server behind the first. With the option rotate the
// system's may begin anywhere, so the first name server comes once more at the end.
func systemResolvers() []*net.Resolver {
	text, _ := os.ReadFile("/etc/resolv.conf") // without the file, only the system's resolver is used
	var each []*net.Resolver
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 1 && words[0] == "nameserver" && literal(words[1]) && len(each) < 3 {
			each = append(each, resolverAt(net.JoinHostPort(words[1], "53")))
		}
	}
	if len(each) < 2 {
		return []*net.Resolver{net.DefaultResolver}
	}
	each = append(each, each[0])
	each[0] = net.DefaultResolver
	return each
}

func resolverAt(server string) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server)
	}}
}

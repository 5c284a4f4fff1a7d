package master

import (
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/link"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/latency"
	"github.com/varvefs/varve/wire"
)

// lasts expects that something ends after a time, but less than 3 s later.
func (x *limitRig) lasts(least time.Duration, do func()) {
	x.t.Helper()
	begun := time.Now()
	do()
	took := time.Since(begun)
	if x.refusal = fmt.Sprintf("after %d ms", took.Milliseconds()); took < least || took >= least+latency.Bound(3*time.Second) {
		x.t.Errorf("it took %v, want %v", took, least)
	}
}

// filler is a body of so many bytes.
type filler int

func (f filler) Fields(c *codec.Codec) {
	for range f {
		c.U8(new(uint8))
	}
}

// tryHello announces a first message and sends not all of it. The master waits only for one that is small enough.
func tryHello(x *limitRig) {
	call := func(wait time.Duration, most []byte) {
		x.lasts(wait, func() {
			x.each(64, func(int) error {
				conn, err := net.Dial("tcp", x.m.ClientAddr().String())
				if err != nil {
					return err
				}
				defer conn.Close()
				_ = conn.SetDeadline(time.Now().Add(time.Minute))
				_, err = conn.Write(most)
				_, _ = io.Copy(io.Discard, conn)
				return err
			})
		})
	}
	x.twice(func() {
		for more, wait := range []time.Duration{5 * time.Second, 0} {
			call(wait, wire.AppendFrame(nil, wire.Header{Kind: wire.KindHello}, filler(8<<10+more), 0)[:100])
			call(wait, []byte{0x16, 3, 1, 0, 4, 1, 1, 0, byte(more)}) // a record with the head of a ClientHello
		}
	})
}

func tryKeyChanges(x *limitRig) {
	pins, chain := []auth.PublicKey{auth.ServerKey(testKey).Public()}, [][]byte{}
	for i := range 64 + 1 {
		earlier := auth.NewKey()
		pins, chain = append(pins, earlier.Public()), append([][]byte{earlier.Certify(pins[i])}, chain...)
	}
	dial := func(changes int) error {
		cfg := link.Config{Credential: x.tenant.key, Pin: pins[changes], Role: wire.RoleMount, Want: wire.RoleMaster}
		conn, err := link.Dial(x.t.Context(), "tcp", x.m.ClientAddr().String(), cfg, nil)
		if err == nil {
			conn.Close()
		}
		return err
	}
	x.twice(func() {
		x.m.cfg.Keys.SetChain(chain[len(chain)-auth.MaxChain:])
		x.each(16, func(int) error { return dial(64) })
		x.refused(dial(65), status.BadKey)
	})
}

func tryRevokedKeys(x *limitRig) {
	first, second := newHolder(x.t, x.m, "/own", wire.CredentialArgs{}), newHolder(x.t, x.m, "/own", wire.CredentialArgs{})
	x.must(errors.Join(x.revoke(first.name), x.revoke(second.name)))
	const byCommand = 256 // the others only in the changelog, which saves minutes
	x.each(32_768-1-byCommand, func(int) error {
		add, done := &state.AddCredential{Name: fresh(64), Key: auth.NewKey().Public()}, make(chan error, 1)
		x.m.in.post(func(l *loop) {
			add.Rule = state.CredentialsOf(l.st).Named(x.tenant.name).Rule
			l.log1(add, nil)
			l.log1(&state.RevokeCredential{Name: add.Name}, func(_ state.Result, err error) { done <- err })
		})
		return <-done
	})
	x.each(byCommand, func(int) error {
		name := fresh(64)
		return errors.Join(x.addCredential(name, 1), x.revoke(name))
	})
	expect := func(h *holder, why string) {
		if x.refused(h.dial(x.m).call(&wire.SessionOpen{}, nil), status.LockedOut); !strings.Contains(x.refusal, why) {
			x.t.Errorf("%s, want that it %s", x.refusal, why)
		}
	}
	x.twice(func() { expect(second, "was revoked"); expect(first, "is unknown") })
}

func tryExportBytes(x *limitRig) {
	x.twice(func() {
		x.edge(1<<20, status.Invalid, func(size int) error {
			table := make(exports.Table, 4096)
			for i := range table {
				table[i] = exports.Line{Number: uint32(i + 1), From: exports.Everywhere, Path: "/", Limits: auth.NoLimits}
			}
			left := size - len(codec.Append(nil, &table))
			for i := range table {
				table[i].Path += fresh((left + i) / len(table))
			}
			return x.operate(asking(wire.AskLoadExports, wire.LoadExportsArgs{Table: codec.Append(nil, &table)}))
		})
	})
}

func tryReports(x *limitRig) {
	x.twice(func() {
		x.own.acquire(x.file, inode.R|inode.W)
		x.lasts(1990*time.Millisecond, func() {
			x.each(8192+200, func(int) error {
				if err := x.own.do(&wire.LeaseFail{Ino: x.file, Chunk: 1}); !errors.Is(err, status.NoLease) {
					return fmt.Errorf("the answer is %v", status.CodeOf(err).String())
				}
				return nil
			})
		})
	})
}

func tryEviction(x *limitRig) {
	waiter := x.mount(x.tenant)
	x.own.claims.Held = []wire.Held{{Ino: x.file, Rights: inode.R | inode.W}}
	x.failover()
	x.own.set(func() { x.own.hold = true })
	x.lasts(2*time.Minute, func() { x.must(waiter.do(&wire.SetAttr{Ino: x.file, Valid: wire.SetMtimeNow})) })
	x.refused(x.tenant.dial(x.m).call(&x.own.claims, nil), status.Stale)
}

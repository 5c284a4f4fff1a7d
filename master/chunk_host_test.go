package master

import (
	"net/netip"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// muteConn is the connection of a chunkserver that answers nothing.
type muteConn struct{ id chunk.Server }

func (muteConn) Start(_, _ wire.Message, _ func(error)) {}
func (muteConn) Ends() (local, remote netip.Addr)       { return netip.Addr{}, netip.Addr{} }
func (muteConn) Features() wire.Features                { return 0 }
func (muteConn) Err() error                             { return nil }
func (muteConn) Close()                                 {}

// registerMute registers a chunkserver within this turn of the loop, by entering it in the state behind the changelog's
// back. It has no address that could be probed.
func registerMute(t testing.TB, l *loop, id chunk.Server, disks []wire.Disk) muteConn {
	conn, addr := muteConn{id}, "mute-"+id.String()
	l.st.Apply(&state.Entry{Op: &state.ServerSeen{ID: id, Addr: addr}})
	registered, m := false, &wire.Register{Server: id, Addr: addr, Disks: disks}
	l.chunks.Registry.Register(conn, m, func(_ *wire.RegisterReply, err error) { registered = err == nil })
	if !registered {
		t.Errorf("chunkserver %v is not registered", id)
	}
	return conn
}

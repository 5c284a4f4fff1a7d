package chunkd

import (
	"testing"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

func TestDiskOf(t *testing.T) {
	for _, kind := range []string{"hdd", "ssd"} {
		cfg := testConfig(t, newMaster(t))
		cfg.DiskKind = kind
		s := startWith(t, cfg)
		ready(t, s)
		u := use(t, s)
		u.write(wire.Write{Chunk: 5, Create: true}, data(100, 1))
		var reply wire.DiskOfReply
		m := wire.DiskOf{Chunk: 5, Min: 1, Version: 1, Token: sign(wire.Token{Chunk: 5, Version: 1})}
		must(t, u.c.Call(bg, &m, nil, &reply))
		if reply.Disk == 0 || reply.Rotational != (kind == "hdd") {
			t.Errorf("%s: %+v", kind, reply)
		}
		var read wire.ReadReply
		_, err := u.c.CallData(bg, &wire.Read{Chunk: 5, Min: 1, Version: 1, Len: 9, Token: m.Token}, make([]byte, 9), &read)
		if must(t, err); read.Rotational != reply.Rotational {
			t.Errorf("%s: a read answers %+v", kind, read)
		}
		m.Chunk = 6
		wantCode(t, u.c.Call(bg, &m, nil, &reply), status.BadToken)
		m.Token = sign(wire.Token{Chunk: 6, Version: 1})
		wantCode(t, u.c.Call(bg, &m, nil, &reply), status.NoChunk)
	}
}

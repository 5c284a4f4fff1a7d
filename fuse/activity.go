package fuse

import (
	gofuse "github.com/hanwen/go-fuse/v2/fuse"

	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/wire"
)

// uncounted are requests that no program has made as a call.
const uncounted = wire.CallKinds

// callOf says what a request is to the programs, by its opcode.
var callOf = func() (calls [abi.OpStatx + 1]wire.Call) {
	for i := range calls {
		calls[i] = uncounted
	}
	for opcode, call := range map[int]wire.Call{
		abi.OpLookup: wire.CallLookup, abi.OpGetAttr: wire.CallGetAttr, abi.OpSetAttr: wire.CallSetAttr, abi.OpSymlink: wire.CallSymlink,
		abi.OpReadlink: wire.CallReadlink, abi.OpMknod: wire.CallMknod, abi.OpMkdir: wire.CallMkdir, abi.OpUnlink: wire.CallUnlink, abi.OpRmdir: wire.CallRmdir,
		abi.OpRename: wire.CallRename, abi.OpRename2: wire.CallRename, abi.OpLink: wire.CallLink, abi.OpOpen: wire.CallOpen, abi.OpRead: wire.CallRead,
		abi.OpWrite: wire.CallWrite, abi.OpStatFS: wire.CallStatFS, abi.OpFsync: wire.CallFsync, abi.OpFsyncDir: wire.CallFsync, abi.OpFlush: wire.CallFlush,
		abi.OpSyncFS:   wire.CallFsync,
		abi.OpSetXattr: wire.CallSetXattr, abi.OpGetXattr: wire.CallGetXattr, abi.OpListXattr: wire.CallListXattr, abi.OpRemoveXattr: wire.CallRemoveXattr,
		abi.OpReadDir: wire.CallReadDir, abi.OpReadDirPlus: wire.CallReadDir, abi.OpGetLk: wire.CallLock, abi.OpSetLk: wire.CallLock, abi.OpSetLkw: wire.CallLock,
		abi.OpCreate: wire.CallCreate, abi.OpFallocate: wire.CallAllocate, abi.OpLseek: wire.CallSeek, abi.OpCopyRange: wire.CallCopy, abi.OpTmpfile: wire.CallCreate, abi.OpStatx: wire.CallGetAttr,
	} {
		calls[opcode] = call
	}
	return calls
}()

// count counts a request for those who want to know what programs do.
func (f *fileSystem) count(h *gofuse.InHeader) {
	if h.Opcode < uint32(len(callOf)) && f.client != nil {
		if call := callOf[h.Opcode]; call != uncounted {
			f.client.Activity().Call(call, h.Uid, f.nodes.Ino(h.NodeId))
		}
	}
}

// carried counts the bytes of a read or a write.
func (f *fileSystem) carried(h *gofuse.InHeader, read, written int) {
	f.meters.read.Add(read)
	f.meters.written.Add(written)
	f.client.Activity().Bytes(read, written, h.Uid, f.nodes.Ino(h.NodeId))
}

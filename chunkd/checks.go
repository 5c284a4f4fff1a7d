package chunkd

import (
	"errors"
	"slices"

	"github.com/varvefs/varve/internal/daemon/checks"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// failures lists the health checks that fail, of the server and of its disks that serve.
func (s *Server) failures() []checks.Failure {
	list := s.checks.Failures()
	if s.ssd != nil {
		list = append(list, s.ssd.Failures(s.cfg.SSD)...)
	}
	for _, d := range s.shelf.all() {
		for _, f := range d.checks.Failures() {
			if f.Disk = d.path; d.failure.Load() == nil {
				list = append(list, f)
			}
		}
	}
	return list
}

// orderChecks has the orders for which no program waits.
var orderChecks = map[wire.Kind]checks.Kind{
	wire.KindReplicate: checks.Copy, wire.KindReplicateMany: checks.Copy, wire.KindMoveCopies: checks.Move,
	wire.KindRecode: checks.Recode, wire.KindDelete: checks.Delete, wire.KindTrimMany: checks.Trim,
}

// reportOrder reports the outcome of an order to its check. A batch has failed if all its chunks have.
func reportOrder(to *checks.Set, kind wire.Kind, reply wire.Message, err error) {
	check, background := orderChecks[kind]
	if !background {
		return
	}
	if many, ok := reply.(*wire.ReplicateManyReply); ok && err == nil {
		if len(many.Codes) > 0 && !slices.Contains(many.Codes, status.OK) {
			err = many.Codes[0]
		}
	} else if recoded, ok := reply.(*wire.RecodeReply); ok && err == nil && recoded.Code != 0 {
		err = errors.New(recoded.Detail)
	}
	to.Report(check, err)
}

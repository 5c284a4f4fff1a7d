package master

import (
	"fmt"
	"path"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/master/internal/credentials"
	"github.com/varvefs/varve/master/internal/wait"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// enrol answers wire.Enrol.
func (l *loop) enrol(q *request, m *wire.Enrol) {
	key, confined := q.conn.Credential()
	if !confined || m.Password.Set() && !m.Password.Proven(q.conn.Binding(), m.Proof) {
		l.refuse(q, status.Errorf(status.Invalid, "enrolment needs a mount's own key, and proof of its password"))
		return
	}
	_, addr := q.conn.Peer()
	a := &credentials.Applicant{
		Key: key, Path: m.Path, Root: m.Root,
		Origin: state.Origin{Addr: exports.AddressOf(hostOf(addr)), Meta: m.Meta, Password: m.Password},
	}
	if !l.helm.Ready() {
		if state.CredentialsOf(l.st).Exports().Choose(a.Origin.Request("")).Nearest == exports.OtherAddress {
			l.refuse(q, notLeading) // only hosts that the exports name learn the addresses of the masters
			return
		}
		l.reply(q, l.whoReply(q))
		return
	}
	dir, err := l.credentials.Consider(a)
	var root inode.Ino
	if err == nil {
		root, err = l.walkDir(q, dir)
	}
	switch {
	case err == wait.ErrWaiting:
	case err != nil:
		l.refuse(q, err)
	default:
		l.credentials.Enrol(a, root, func(err error) {
			if err != nil {
				l.refuse(q, err)
				return
			}
			l.reply(q, l.whoReply(q))
		})
	}
}

// askExports answers wire.AskExports, beside the loop.
func (l *loop) askExports(q *request, _ []byte) {
	list := l.credentials.Exports()
	q.packed = q.local == nil
	l.answerLater(q, func() (any, error) { return list, nil })
}

func (l *loop) askLoadExports(q *request, args *wire.LoadExportsArgs) {
	var table exports.Table
	if err := codec.Decode(args.Table, &table); err != nil || len(args.Table) > exports.MaxBytes {
		l.refuse(q, status.Errorf(status.Invalid, "the table of exports is damaged or too large"))
		return
	}
	l.credentials.Load(table, q.by(), func(reply *wire.LoadExportsReply, err error) {
		for i := 0; err == nil && i < len(table) && len(reply.Warnings) < mostMissing; i++ {
			if _, missing := l.walkDir(nil, table[i].Path); missing != nil {
				reply.Warnings = append(reply.Warnings,
					fmt.Sprintf("line %d: there is no directory %s yet", table[i].Number, table[i].Path))
			}
		}
		l.answer(q, reply, err)
	})
}

// mostMissing is how many exports without a directory a load names.
const mostMissing = 20

func (l *loop) askCheckExports(q *request, args *wire.CheckExportsArgs) {
	addr, err := exports.ParseAddress(args.Address)
	if err != nil {
		l.refuse(q, status.Errorf(status.Invalid, "%q is no address, as 10.0.0.7 and fd06::7 are", args.Address))
		return
	}
	r := exports.Request{Addr: addr, Path: args.Path}
	if copy(r.Password[:], args.Password); r.Path != exports.MetaPath {
		r.Path = path.Join("/", r.Path)
	}
	choice := l.credentials.Check(r)
	if _, err := l.walkDir(q, r.Path); err == wait.ErrWaiting {
		return
	} else if err != nil && choice.Export != nil {
		choice.Export, choice.Refusal = nil, err.Error()
	}
	l.answer(q, choice, nil)
}

package fuse

import (
	"cmp"
	"context"
	"slices"
	"time"

	gofuse "github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/fuse/internal/abi"
	"github.com/varvefs/varve/fuse/internal/state"
	"github.com/varvefs/varve/fuse/internal/transport"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Tools such as 'varve goal' ask the mount on which their path lies; wire.Tool says how. The mount adds who asks and about
// which inode, and the master decides. The mount checks only what the master cannot see: the bind mount through which the
// question came (ioctl_bind.go).

// toolRow is how the mount treats a question.
type toolRow struct {
	answer func(*toolQuestion) ([]byte, error) // in JSON
	reach  reach
	reads  bool // changes nothing: a read-only bind mount lets it pass
}

// reach is how far a question looks.
type reach uint8

const (
	wholeMount reach = iota // beyond the open inode, as far as the process can
	subtree                 // at the open inode and what is below it; its answer depends on the process's root
	inodeOnly               // its answer has nothing from outside of the open inode
)

// toolQuestions has what a tool may ask about an inode.
var toolQuestions = map[string]toolRow{
	wire.AskCluster:   {answer: (*toolQuestion).cluster, reach: inodeOnly, reads: true},
	wire.AskReachable: {answer: (*toolQuestion).reachable, reach: inodeOnly, reads: true},
	wire.AskCompare:   {answer: (*toolQuestion).compare, reach: inodeOnly, reads: true},
	wire.AskGetGoal:   {answer: (*toolQuestion).ofTree, reach: inodeOnly, reads: true},
	wire.AskCount:     {answer: (*toolQuestion).ofTree, reach: inodeOnly, reads: true},
	wire.AskGetQuota:  {answer: (*toolQuestion).quota, reach: inodeOnly, reads: true},

	wire.AskFileInfo:  {answer: (*toolQuestion).aboutInode, reach: subtree, reads: true},
	wire.AskDirInfo:   {answer: (*toolQuestion).aboutInode, reach: subtree, reads: true},
	wire.AskCheckFile: {answer: (*toolQuestion).aboutInode, reach: subtree, reads: true},
	wire.AskPaths:     {answer: (*toolQuestion).paths, reach: subtree, reads: true},
	wire.AskFind:      {answer: (*toolQuestion).find, reach: subtree, reads: true},
	wire.AskDelete:    {answer: (*toolQuestion).find, reach: subtree},
	wire.AskRepair:    {answer: (*toolQuestion).repair, reach: subtree},
	wire.AskSetGoal:   {answer: (*toolQuestion).ofTree, reach: subtree},
	wire.AskSet:       {answer: (*toolQuestion).ofTree, reach: subtree},
	wire.AskSetFlags:  {answer: (*toolQuestion).setFlags, reach: subtree},
	wire.AskSetQuota:  {answer: (*toolQuestion).quota, reach: subtree},
	wire.AskCopyTree:  {answer: (*toolQuestion).copyTree, reach: subtree},
	wire.AskShare:     {answer: (*toolQuestion).share, reach: subtree},
	wire.AskDropCopy:  {answer: (*toolQuestion).dropCopy, reach: subtree},

	wire.AskClasses:      {answer: (*toolQuestion).classes, reach: subtree, reads: true},
	wire.AskGetClass:     {answer: (*toolQuestion).ofClass, reach: inodeOnly, reads: true},
	wire.AskPlanClass:    {answer: (*toolQuestion).planClass, reach: subtree, reads: true},
	wire.AskCheckArchive: {answer: (*toolQuestion).ofClass, reach: inodeOnly, reads: true},
	wire.AskSetClass:     {answer: (*toolQuestion).ofClass, reach: subtree},
	wire.AskSetArchive:   {answer: (*toolQuestion).ofClass, reach: subtree},
	wire.AskEditClass:    {answer: (*toolQuestion).editClass},

	wire.AskSnapList:   {answer: aboutSnaps[wire.SnapListArgs], reach: subtree, reads: true},
	wire.AskSnapDiff:   {answer: aboutSnaps[wire.SnapDiffArgs], reach: subtree, reads: true},
	wire.AskSnapSpace:  {answer: aboutSnaps[wire.SnapRemoveArgs], reach: subtree, reads: true},
	wire.AskSnapCreate: {answer: aboutSnaps[wire.SnapCreateArgs], reach: subtree},
	wire.AskSnapRemove: {answer: aboutSnaps[wire.SnapRemoveArgs], reach: subtree},
	wire.AskSnapHold:   {answer: aboutSnaps[wire.SnapHoldArgs], reach: subtree},
	wire.AskSnapPolicy: {answer: aboutSnaps[wire.SnapPolicyArgs], reach: subtree},

	wire.AskSustained:        {answer: (*toolQuestion).sustained, reads: true},
	wire.AskUsage:            {answer: (*toolQuestion).usage, reads: true},
	wire.AskListQuotas:       {answer: (*toolQuestion).quotas, reads: true},
	wire.AskTrashList:        {answer: (*toolQuestion).listTrash, reads: true},
	wire.AskTrashRestore:     {answer: (*toolQuestion).workOnTrash},
	wire.AskTrashRestoreSome: {answer: (*toolQuestion).workOnTrash},
	wire.AskTrashPurge:       {answer: (*toolQuestion).workOnTrash},
	wire.AskTrashPurgeSome:   {answer: (*toolQuestion).workOnTrash},
}

// informPatience is how long a question waits at most for what is being written.
const informPatience = 2 * time.Second

// toolQuestion is one question.
type toolQuestion struct {
	wire.Tool
	f    *fileSystem
	ctx  *transport.Request
	ino  inode.Ino
	open inode.Ino     // the same, or the directory that has Name
	who  gofuse.Caller // whose process asks, says the kernel
	mark uint16        // see mapCaller
	via  route
	sees confinement
	had  state.ToolAnswer // the last answer to the same tool
	now  state.ToolAnswer // what is to be kept of this one
}

// Ioctl answers tools, and chattr(1) and lsattr(1). It knows no other request.
func (f *fileSystem) Ioctl(cancel <-chan struct{}, in *gofuse.IoctlIn, inbuf []byte, _ *gofuse.IoctlOut, outbuf []byte) gofuse.Status {
	h := f.open.get(in.Fh)
	if h != nil {
		switch in.Cmd {
		case getFlags, getFileAttr:
			return f.tellFlags(f.context(cancel, &in.InHeader), in.Cmd, h.Ino, outbuf)
		case setFlags, setFileAttr:
			return f.takeFlags(f.context(cancel, &in.InHeader), &in.InHeader, in.Cmd, h.Ino, inbuf)
		}
	}
	if h == nil || in.Cmd != wire.ToolIoctl || len(outbuf) != wire.ToolBuffer {
		return notTTY
	}
	head, body, err := wire.DecodeFrame(inbuf)
	if err != nil {
		return abi.StatusOf(err)
	}
	reply, err := f.answerTool(f.context(cancel, &in.InHeader), &in.InHeader, h, head, body)
	frame := wire.AppendToolReply(outbuf[:0], head.ID, reply, err)
	clear(outbuf[len(frame):]) // all of it goes to the tool, and others' data was there
	return gofuse.OK
}

// answerTool answers one frame of a tool.
func (f *fileSystem) answerTool(ctx *transport.Request, in *gofuse.InHeader, h *handle, head wire.Header, body []byte) (*wire.ToolReply, error) {
	last := h.tool.Of(head.ID)
	if head.Kind == wire.KindToolMore {
		var more wire.ToolMore
		if err := wire.DecodeBody(head.Kind, body, &more); err != nil {
			return nil, err
		}
		if last.JSON == nil && more.From > 0 {
			return nil, status.Errorf(status.Stale, "the mount no longer has the rest of its answer: try again")
		}
		return wire.ToolPiece(last.JSON, more.From), nil
	}
	q := &toolQuestion{
		f: f, ctx: ctx, ino: h.Ino, open: h.Ino, who: in.Caller, mark: in.Padding,
		had: last, now: state.ToolAnswer{ID: head.ID},
	}
	if err := wire.DecodeBody(head.Kind, body, &q.Tool); err != nil {
		return nil, err
	}
	row, ok := toolQuestions[q.What]
	if !ok {
		return nil, status.Errorf(status.Unsupported, "question %q", q.What)
	}
	err := q.confine(row)
	if err == nil {
		err = q.findName()
	}
	if err == nil {
		q.now.JSON, err = row.answer(q)
	}
	if err != nil {
		return nil, err
	}
	h.tool.Keep(q.now)
	return wire.ToolPiece(q.now.JSON, 0), nil
}

// findName makes the question one about an entry of the open directory, if it names one.
// The tool could open the directory, which is not yet the right to follow names in it.
func (q *toolQuestion) findName() error {
	if q.Name == "" {
		return nil
	}
	dir, err := q.f.client.GetAttr(q.ctx, q.ino)
	if err != nil {
		return err
	}
	if !q.may(&dir.Attr, inode.MayExec) {
		return status.Access
	}
	n, err := q.f.client.Lookup(q.ctx, q.ino, q.Name)
	if err == nil && !q.f.numbering.MayShow(n.Attr.Ino, uint64(q.Ino)) {
		err = status.Errorf(status.Stale, "%s is another file now", q.Name)
	}
	q.ino = n.Attr.Ino
	return err
}

func (q *toolQuestion) cluster() ([]byte, error) {
	return json.Marshal(wire.ClusterReply{Cluster: q.f.client.Cluster(), Ino: uint64(q.ino)})
}

// ask has the master answer.
func (q *toolQuestion) ask(args any) ([]byte, error) {
	text, err := json.Marshal(args)
	if err != nil {
		return nil, err
	}
	return q.f.client.AskRequiring(q.ctx, q.sees.needs, errUnconfinable, q.ino, q.What, text)
}

// aboutInode passes on a question whose answer says what an inode has.
func (q *toolQuestion) aboutInode() ([]byte, error) {
	var args wire.InoArgs
	if err := q.read(&args); err != nil {
		return nil, err
	}
	if args.From == 0 {
		q.inform()
	}
	args.Ino, args.User = uint64(q.ino), q.asker()
	return q.ask(args)
}

// inform has the master know what the user has written and closed before he asked. Of a tree this may
// be much, and an answer that is a moment old is better than none.
func (q *toolQuestion) inform() {
	ctx, cancel := context.WithTimeout(q.ctx, informPatience)
	defer cancel()
	q.f.client.Inform(ctx, q.ino)
}

// read reads the arguments.
func (q *toolQuestion) read(to any) error {
	if err := json.Unmarshal(q.Args, to); err != nil {
		return status.Errorf(status.BadMessage, "arguments: %v", err)
	}
	return nil
}

// paths finds the names below this mount of what is open or, for filepaths NUMBER, of another inode. A user
// learns those that he could find himself.
func (q *toolQuestion) paths() ([]byte, error) {
	var args wire.PathsArgs
	if err := q.read(&args); err != nil {
		return nil, err
	}
	if args.Typed, args.Inode32 = args.Ino != 0, q.f.numbering.Narrow; !args.Typed {
		args.Ino = uint64(q.ino)
	}
	root := cmp.Or(q.sees.root, q.f.client.Root())
	if q.sees.assumed && root != q.f.client.Root() {
		return nil, status.Errorf(status.Access, "the mount cannot tell from which directory the paths of this process begin")
	}
	args.Below, args.User = uint64(root), q.asker()
	text, err := q.ask(args)
	if err != nil {
		return nil, err
	}
	var reply wire.PathsReply
	if err := json.Unmarshal(text, &reply); err != nil {
		return nil, err
	}
	if !reply.Checked && q.who.Uid != 0 { // the master is of an earlier version
		reply.Paths = slices.DeleteFunc(reply.Paths, func(path string) bool { return !q.finds(root, path) })
	}
	reply.Checked = false
	if len(reply.Paths) == 0 {
		return nil, status.Access
	}
	return json.Marshal(reply)
}

// sustained lists removed files that are open anywhere, for users their own.
func (q *toolQuestion) sustained() ([]byte, error) {
	var args wire.SustainedArgs
	if err := q.read(&args); err != nil {
		return nil, err
	}
	if q.who.Uid != 0 {
		args.Owner = &q.who.Uid
	}
	args.Root = uint64(q.sees.root)
	return q.ask(args)
}

func (q *toolQuestion) repair() ([]byte, error) {
	q.inform()
	var args wire.RepairArgs
	if err := q.read(&args); err != nil {
		return nil, err
	}
	args.Ino, args.User, args.Owner = uint64(q.ino), q.asker(), nil
	if q.who.Uid != 0 {
		args.Owner = &q.who.Uid
	}
	answer, err := q.ask(args)
	var r wire.RepairReply
	if err == nil && json.Unmarshal(answer, &r) == nil && r.Erased+r.Repaired > 0 {
		client.AcceptLoss(q.f.client, q.ino)
	}
	return answer, err
}

func (q *toolQuestion) classes() ([]byte, error) { return q.ask(wire.ClassesArgs{User: q.asker()}) }

func (q *toolQuestion) editClass() ([]byte, error) {
	var args wire.EditClassArgs
	if err := q.read(&args); err != nil {
		return nil, err
	}
	args.User = q.asker()
	return q.ask(args)
}

func (q *toolQuestion) ofClass() ([]byte, error) {
	var args wire.ClassTreeArgs
	return q.walk(&args, &args.GoalArgs)
}

// planClass is ofClass for a question that counts bytes: also those of a file that is named alone.
func (q *toolQuestion) planClass() ([]byte, error) {
	if n, err := q.f.client.GetAttr(q.ctx, q.ino); err == nil && n.Attr.Kind == inode.File {
		q.inform()
	}
	return q.ofClass()
}

func (q *toolQuestion) ofTree() ([]byte, error) {
	var args wire.TreeArgs
	return q.walk(&args, &args.GoalArgs)
}

// walk passes on a question about what a whole tree has; args is part of whole, which takes the arguments. The master
// changes only what is the user's. What is left to do below a directory stays here: it is inodes, and the tool could
// name others.
func (q *toolQuestion) walk(whole any, args *wire.GoalArgs) ([]byte, error) {
	if err := q.read(whole); err != nil {
		return nil, err
	}
	args.Ino, args.User = uint64(q.ino), q.asker()
	if args.Owner = nil; q.who.Uid != 0 {
		args.Owner = &q.who.Uid
	}
	if len(args.From) == 0 && args.Recursive {
		q.inform()
	} else if len(args.From) > 0 {
		if args.From = q.had.Rest; len(args.From) == 0 {
			return nil, status.Errorf(status.Invalid, "there is nothing left to do")
		}
	}
	text, err := q.ask(whole)
	if err != nil {
		return nil, err
	}
	var reply wire.GoalReply
	if err := json.Unmarshal(text, &reply); err != nil || len(reply.Rest) == 0 {
		return text, err
	}
	q.now.Rest, reply.Rest = reply.Rest, []wire.DirPlace{{}}
	return json.Marshal(reply)
}

// setFlags is ofTree for flags, some of which are for root only.
func (q *toolQuestion) setFlags() ([]byte, error) {
	var args wire.TreeArgs
	if err := json.Unmarshal(q.Args, &args); err != nil || args.Flags == nil {
		return nil, status.Errorf(status.BadMessage, "arguments: %v", err)
	}
	who := gofuse.InHeader{Caller: gofuse.Caller{Owner: gofuse.Owner{Uid: q.who.Uid}, Pid: q.ctx.Thread}}
	args.Flags.Guarded = !capable(&who, unix.CAP_LINUX_IMMUTABLE)
	var err error
	if q.Args, err = json.Marshal(args); err != nil {
		return nil, err
	}
	q.f.writeMapped(q.ctx, q.ino)
	return q.ofTree()
}

package admin

import (
	"cmp"
	"context"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Target is a file or directory that questions and orders are about. It is found by its number
// in a cluster (Client.Target) or by its path on a mount (OpenPath).
type Target struct {
	ino      inode.Ino // 0: the mount knows it
	put      put
	readOnly bool
	close    func()
}

// Target is the inode with this number.
func (c *Client) Target(ino inode.Ino) *Target {
	return &Target{ino: ino, put: c.put, close: func() {}}
}

// Close ends the use of the target, not of the Client that it may be of.
func (t *Target) Close() { t.close() }

// Cluster is the identity of the cluster that a path is of, as its status shows it.
func (t *Target) Cluster(ctx context.Context) (string, error) {
	r, err := ask[wire.ClusterReply](ctx, t.put, wire.AskCluster, nil)
	if err != nil {
		return "", err
	}
	return r.Cluster, nil
}

// FileInfo tells where a file's chunks are.
func (t *Target) FileInfo(ctx context.Context) (*wire.FileInfo, error) {
	args := wire.InoArgs{Ino: uint64(t.ino), Parts: true}
	info, err := ask[wire.FileInfo](ctx, t.put, wire.AskFileInfo, args)
	for err == nil && info.Next != 0 {
		args.From = info.Next
		var more *wire.FileInfo
		if more, err = ask[wire.FileInfo](ctx, t.put, wire.AskFileInfo, args); err == nil {
			info.Chunks, info.Next = append(info.Chunks, more.Chunks...), more.Next
		}
	}
	return info, err
}

// DirInfo gives the counters of everything below a directory.
func (t *Target) DirInfo(ctx context.Context) (*wire.DirInfo, error) {
	return ask[wire.DirInfo](ctx, t.put, wire.AskDirInfo, wire.InoArgs{Ino: uint64(t.ino)})
}

// CheckFile counts a file's chunks by their valid copies.
func (t *Target) CheckFile(ctx context.Context) (*wire.CheckFile, error) {
	return ask[wire.CheckFile](ctx, t.put, wire.AskCheckFile, wire.InoArgs{Ino: uint64(t.ino)})
}

// Paths lists all names of the file or directory or, if ino is not 0, of that inode of the same file system. Below a mount they
// begin at its root.
func (t *Target) Paths(ctx context.Context, ino inode.Ino) (*wire.PathsReply, error) {
	return ask[wire.PathsReply](ctx, t.put, wire.AskPaths, wire.PathsArgs{Ino: uint64(cmp.Or(ino, t.ino))})
}

// Sustained lists files of the whole cluster that were removed and are open; owner: only this user's, nil: all that the caller may see.
func (t *Target) Sustained(ctx context.Context, owner *uint32) (*wire.SustainedReply, error) {
	return ask[wire.SustainedReply](ctx, t.put, wire.AskSustained, wire.SustainedArgs{Owner: owner})
}

// GetGoal asks for the goal or, recursive, counts the goals of everything below.
func (t *Target) GetGoal(ctx context.Context, recursive bool) (*wire.GoalReply, error) {
	return ask[wire.GoalReply](ctx, t.put, wire.AskGetGoal, wire.GoalArgs{Ino: uint64(t.ino), Recursive: recursive})
}

// Count counts what files and directories have: of is wire.CountGoals or the like. progress is as in Set.
func (t *Target) Count(ctx context.Context, of string, recursive bool, progress func(seen uint64)) (*wire.GoalReply, error) {
	args := wire.TreeArgs{Of: of, GoalArgs: wire.GoalArgs{Recursive: recursive}}
	return t.aboutTree(ctx, wire.AskCount, args, progress)
}

// SetGoal sets the goal (1..9 copies), recursive: also of everything below. See Set.
func (t *Target) SetGoal(ctx context.Context, goal uint8, recursive bool, progress func(seen uint64)) (*wire.GoalReply, error) {
	return t.Set(ctx, wire.TreeArgs{GoalArgs: wire.GoalArgs{Goal: goal, Recursive: recursive}}, progress)
}

// Set changes what args say. progress (may be nil) is told now and then how many inodes were seen. When ctx
// ends, the rest stays as it is: the reply counts what was done before an error, too.
func (t *Target) Set(ctx context.Context, args wire.TreeArgs, progress func(seen uint64)) (*wire.GoalReply, error) {
	what := wire.AskSet
	switch {
	case args.Flags != nil:
		what = wire.AskSetFlags
	case args.Trash == nil && args.Least == nil && args.Most == nil:
		what = wire.AskSetGoal // which mounts and masters of earlier versions know
	}
	if t.readOnly {
		return &wire.GoalReply{}, status.ReadOnly
	}
	return t.aboutTree(ctx, what, args, progress)
}

func (t *Target) aboutTree(
	ctx context.Context, what string, args wire.TreeArgs, progress func(seen uint64),
) (*wire.GoalReply, error) {
	return t.inParts(&args.GoalArgs, progress, func() (*wire.GoalReply, error) {
		return ask[wire.GoalReply](ctx, t.put, what, args)
	})
}

// inParts asks about a tree until all of it has been walked, and adds up the answers. part asks once, with args.
func (t *Target) inParts(
	args *wire.GoalArgs, progress func(seen uint64), part func() (*wire.GoalReply, error),
) (*wire.GoalReply, error) {
	sum := &wire.GoalReply{Files: map[string]uint64{}, Dirs: map[string]uint64{}}
	args.Ino, args.Part = uint64(t.ino), true
	var seen uint64
	for {
		r, err := part()
		if err != nil {
			return sum, err
		}
		sum.Changed += r.Changed
		sum.Unchanged += r.Unchanged
		sum.Denied += r.Denied
		sum.AdminOnly += r.AdminOnly
		seen += r.Changed + r.Unchanged + r.Denied + addCounts(sum.Files, r.Files) + addCounts(sum.Dirs, r.Dirs)
		if r.Info != nil {
			seen += r.Info.Inodes
			sum.Info = addInfo(r.Info, sum.Info)
		}
		if r.Chunks != nil {
			addCounts(r.Chunks, sum.Chunks)
			sum.Chunks = r.Chunks
		}
		if r.Plan != nil {
			sum.Plan = addPlan(r.Plan, sum.Plan)
		}
		if args.From = r.Rest; len(args.From) == 0 {
			return sum, nil
		}
		if progress != nil {
			progress(seen)
		}
	}
}

// addCounts adds one table of counts to another, and tells their sum.
func addCounts(to, counts map[string]uint64) (sum uint64) {
	for value, n := range counts {
		to[value] += n
		sum += n
	}
	return sum
}

// addInfo adds up parts of what a tree has; b may be nil.
func addInfo(a, b *wire.DirInfo) *wire.DirInfo {
	if b == nil {
		return a
	}
	return &wire.DirInfo{
		Inodes: a.Inodes + b.Inodes, Dirs: a.Dirs + b.Dirs, Files: a.Files + b.Files, Links: a.Links + b.Links, Others: a.Others + b.Others,
		Chunks: a.Chunks + b.Chunks, Length: a.Length + b.Length, Size: a.Size + b.Size, Real: a.Real + b.Real,
	}
}

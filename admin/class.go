package admin

import (
	"context"

	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

// Classes lists the storage classes of the file system that the Target lies on.
func (t *Target) Classes(ctx context.Context) ([]wire.ClassInfo, error) {
	list, err := ask[wire.ClassList](ctx, t.put, wire.AskClasses, nil)
	if err != nil {
		return nil, err
	}
	return list.Classes, nil
}

// EditClass creates, changes, renames, copies or removes a storage class. It takes the cluster key, or root on a mount
// of the whole file system.
func (t *Target) EditClass(ctx context.Context, args wire.EditClassArgs) (*wire.ClassInfo, error) {
	if t.readOnly {
		return nil, status.ReadOnly
	}
	return ask[wire.ClassInfo](ctx, t.put, wire.AskEditClass, args)
}

// GetClass counts the Target and, recursive, all below it by the name of their class. progress is as in Set.
func (t *Target) GetClass(ctx context.Context, recursive bool, progress func(seen uint64)) (*wire.GoalReply, error) {
	args := wire.ClassTreeArgs{GoalArgs: wire.GoalArgs{Recursive: recursive}}
	return t.aboutClass(ctx, wire.AskGetClass, args, progress)
}

// SetClass sets a class, by args.Class, Only and Recursive. See Set.
func (t *Target) SetClass(
	ctx context.Context, args wire.ClassTreeArgs, progress func(seen uint64),
) (*wire.GoalReply, error) {
	if t.readOnly {
		return &wire.GoalReply{}, status.ReadOnly
	}
	return t.aboutClass(ctx, wire.AskSetClass, args, progress)
}

// PlanClass is SetClass as a dry run. The reply has a Plan.
func (t *Target) PlanClass(
	ctx context.Context, args wire.ClassTreeArgs, progress func(seen uint64),
) (*wire.GoalReply, error) {
	return t.aboutClass(ctx, wire.AskPlanClass, args, progress)
}

// SetArchive archives all files of a tree, or returns them to the state keep. See Set.
func (t *Target) SetArchive(ctx context.Context, archive bool, progress func(seen uint64)) (*wire.GoalReply, error) {
	if t.readOnly {
		return &wire.GoalReply{}, status.ReadOnly
	}
	args := wire.ClassTreeArgs{GoalArgs: wire.GoalArgs{Recursive: true}, Archive: archive}
	return t.aboutClass(ctx, wire.AskSetArchive, args, progress)
}

// CheckArchive counts the files of a tree by wire.StateKeep and wire.StateArchive.
func (t *Target) CheckArchive(ctx context.Context, progress func(seen uint64)) (*wire.GoalReply, error) {
	args := wire.ClassTreeArgs{GoalArgs: wire.GoalArgs{Recursive: true}}
	return t.aboutClass(ctx, wire.AskCheckArchive, args, progress)
}

func (t *Target) aboutClass(
	ctx context.Context, what string, args wire.ClassTreeArgs, progress func(seen uint64),
) (*wire.GoalReply, error) {
	return t.inParts(&args.GoalArgs, progress, func() (*wire.GoalReply, error) {
		return ask[wire.GoalReply](ctx, t.put, what, args)
	})
}

// addPlan adds up parts of a plan; b may be nil.
func addPlan(a, b *wire.ClassPlan) *wire.ClassPlan {
	if b == nil {
		return a
	}
	return &wire.ClassPlan{
		Class: a.Class, Size: a.Size + b.Size, Copy: a.Copy + b.Copy, Delete: a.Delete + b.Delete,
		Recode: a.Recode + b.Recode, Quotas: addDemands(b.Quotas, a.Quotas),
	}
}

// addDemands adds what a later part needs of each quota to a sum.
func addDemands(sum, part []wire.QuotaDemand) []wire.QuotaDemand {
	index := make(map[string]int, len(sum))
	for i, d := range sum {
		index[d.Of] = i
	}
	for _, d := range part {
		if i, ok := index[d.Of]; ok {
			sum[i].Need, sum[i].Left = sum[i].Need+d.Need, d.Left
		} else {
			sum = append(sum, d)
		}
	}
	return sum
}

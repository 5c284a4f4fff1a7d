package transfer

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/internal/moosefs/manifest"
	"github.com/varvefs/varve/internal/moosefs/parallel"
	"github.com/varvefs/varve/wire"
)

// setters share the syncs of the master's changelog.
const setters = 64

// defineClasses is for those that are new or changed since the last pass.
func (im *Import) defineClasses(ctx context.Context) error {
	before := map[string]string{}
	for _, c := range im.base.Classes {
		before[c.Name] = c.Definition
	}
	for _, id := range slices.Sorted(maps.Keys(im.next.Classes)) {
		c := im.next.Classes[id]
		if old, known := before[c.Name]; c.Definition != old {
			if err := im.DefineClass(ctx, c, known); err != nil {
				return err
			}
		}
	}
	return nil
}

// resolve finds an entry in the living tree, which only the session of the receiver sees.
func (im *Import) resolve(ctx context.Context, p *pass, i manifest.Index) (inode.Ino, error) {
	ino := im.Dir.Ino
	for _, name := range p.Path(i) {
		var err error
		if ino, err = client.LookupReceived(ctx, im.Dir.Client, ino, name); err != nil {
			return 0, err
		}
	}
	return ino, nil
}

func (im *Import) applySettings(ctx context.Context, entries []manifest.Index) error {
	return parallel.Each(ctx, setters, len(entries), func(ctx context.Context, i int) error {
		if err := im.applySetting(ctx, entries[i]); err != nil {
			return fmt.Errorf("setting the class and trash time of %q: %w", im.next.pathOf(entries[i]), err)
		}
		return nil
	})
}

func (im *Import) applySetting(ctx context.Context, i manifest.Index) error {
	ino, err := im.resolve(ctx, im.next, i)
	if err != nil {
		return err
	}
	e, of := im.next.Entry(i), wire.GoalArgs{Ino: uint64(ino)}
	if err := order(ctx, im, ino, wire.AskSetClass, wire.ClassTreeArgs{GoalArgs: of, Class: im.next.Classes[e.Class].Name}); err != nil {
		return err
	}
	return order(ctx, im, ino, wire.AskSet, wire.TreeArgs{GoalArgs: of, Trash: new(3600 * uint32(e.TrashHours))})
}

func order[Args wire.ClassTreeArgs | wire.TreeArgs](ctx context.Context, im *Import, ino inode.Ino, what string, args Args) error {
	text, err := json.Marshal(args)
	if err == nil {
		_, err = im.Dir.Client.Ask(ctx, ino, what, text)
	}
	return err
}

// setQuotas comes last, since no pass must fail for a quota that MooseFS has let be exceeded.
func (im *Import) setQuotas(ctx context.Context, tool *admin.Client) error {
	for _, dir := range slices.Sorted(maps.Keys(im.base.Quotas)) {
		q := im.base.Quotas[dir]
		args := wire.QuotaArgs{Soft: map[string]*uint64{}, Hard: map[string]*uint64{}, Grace: &q.Grace}
		for i, name := range inode.UsageNames {
			if q.Flags&(1<<i) != 0 {
				args.Soft[name] = &q.Soft[i]
			}
			if q.Flags&(16<<i) != 0 {
				args.Hard[name] = &q.Hard[i]
			}
		}
		i, _ := im.base.Find(dir)
		ino, err := im.resolve(ctx, im.base, i)
		if err == nil {
			_, err = tool.Target(ino).SetQuota(ctx, admin.QuotaOf{}, args)
		}
		if err != nil {
			return fmt.Errorf("the directory is writable, but setting the quota of %q has failed: %w; run the command again",
				im.base.pathOf(i), err)
		}
	}
	return nil
}

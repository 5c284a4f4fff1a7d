package perf

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// discard removes a name into the trash, and all that is below it.
func (g *grower) discard(parent inode.Ino, name string) {
	ino, _ := g.st.Lookup(parent, name)
	a, _ := g.st.Attr(ino)
	var names []string
	g.st.ReadDir(ino, 0, 0, func(name string, _ uint64, _ inode.Ino) bool { names = append(names, name); return true })
	for _, inner := range names {
		g.discard(ino, inner)
	}
	g.apply(&state.DiscardBy{Remove: state.Remove{Parent: parent, Name: name, Dir: a.Kind == inode.Dir}, By: state.Remover{Pid: 1}})
}

// BenchmarkTrashOfMaster removes a directory with a million files, and has a master restore it, move it out of the trash, or purge it while
// a client works elsewhere. It compares the client's longest wait with that before.
func BenchmarkTrashOfMaster(b *testing.B) {
	const files = 1_000_000
	work := func(what string) func(context.Context, *besideWork, inode.Ino) {
		return func(ctx context.Context, w *besideWork, _ inode.Ino) {
			for more := true; more; {
				var r wire.TrashWorkReply
				w.ask(ctx, what, wire.TrashWorkArgs{Ino: uint64(inode.Root), Paths: []string{"all"}}, &r)
				for _, item := range r.Items {
					if item.Error != "" {
						b.Fatal(item.Error)
					}
				}
				more = r.More
			}
		}
	}
	for _, v := range []struct {
		name string
		do   func(context.Context, *besideWork, inode.Ino)
	}{
		{"restore", work(wire.AskTrashRestore)},
		{"move", func(_ context.Context, w *besideWork, top inode.Ino) {
			if err := w.client.call(&wire.Rename{Parent: top, Name: "all", NewParent: inode.Root, NewName: "back"}, &wire.RenameReply{}); err != nil {
				b.Fatal(err)
			}
		}},
		{"purge", work(wire.AskTrashPurge)},
	} {
		b.Run(v.name, func(b *testing.B) {
			for b.Loop() {
				var top inode.Ino
				w := newBesideWork(b, func(g *grower) {
					g.apply(&state.UpgradeTrash{})
					g.apply(&state.SetAttr{Ino: inode.Root, Valid: inode.SetTrash, Trash: 1 << 30})
					g.grow(files)
					g.discard(inode.Root, "all")
					top = g.st.TrashTop()
				})
				before := w.idle()
				var took time.Duration
				after := w.longest(func(ctx context.Context) {
					begun := time.Now()
					v.do(ctx, w, top)
					took = time.Since(begun)
					time.Sleep(3 * time.Second) // what is done afterwards
				})
				b.ReportMetric(took.Seconds(), "s")
				b.ReportMetric(after.Seconds()*1000, "ms/longest-wait")
				b.ReportMetric(before.Seconds()*1000, "ms/longest-wait-before")
			}
		})
	}
}

// spent is the processor time of this thread.
func spent() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t); err != nil {
		panic(err)
	}
	return time.Duration(t.Nano())
}

// BenchmarkTrash does the same without a master, and measures the longest and the mean processor time of an entry of the changelog:
// for so long nobody else is served.
func BenchmarkTrash(b *testing.B) {
	g := &grower{st: state.New(0), now: 1}
	g.apply(&state.UpgradeTrash{})
	g.apply(&state.SetAttr{Ino: inode.Root, Valid: inode.SetTrash, Trash: 1 << 30})
	g.grow(1_000_000)
	for _, what := range []string{"restore", "purge"} {
		b.Run(what, func(b *testing.B) {
			runtime.LockOSThread()
			defer runtime.UnlockOSThread()
			var longest, sum time.Duration
			entries := 0
			apply := func(op state.Op) state.Result {
				begun := spent()
				r := g.apply(op)
				took := spent() - begun
				longest, sum, entries = max(longest, took), sum+took, entries+1
				return r
			}
			for range b.N {
				b.StopTimer()
				g.discard(inode.Root, "all")
				b.StartTimer()
				if what == "purge" {
					for apply(&state.Purge{Parent: g.st.TrashTop(), Name: "all", Max: 512}).More {
					}
					continue
				}
				for apply(&state.Restore{Parent: g.st.TrashTop(), Name: "all"}); g.st.Returning(); {
					apply(&state.Expire{Until: g.now, Max: 512})
				}
			}
			if g.err != nil {
				b.Fatal(g.err)
			}
			b.ReportMetric(longest.Seconds()*1000, "ms/longest-entry")
			b.ReportMetric(sum.Seconds()*1000/float64(entries), "ms/entry")
			b.ReportMetric(float64(entries), "entries")
		})
	}
}

// BenchmarkTrashGrowth measures the processor time of the state for each of few and of many names that are made, removed,
// and then restored, expired or converted from version 1; and their memory in the trash.
func BenchmarkTrashGrowth(b *testing.B) {
	by := state.Remover{Pid: 1}
	for _, shape := range []string{"files", "versions", "links"} {
		for _, end := range []string{"restore", "expire", "upgrade"} {
			for _, n := range []int{1000, 100_000, 1_000_000} {
				if shape != "files" && (n > 100_000 || end == "upgrade" && n > 1000) {
					continue
				}
				b.Run(fmt.Sprintf("%s/%s/%d", shape, end, n), func(b *testing.B) {
					runtime.LockOSThread()
					defer runtime.UnlockOSThread()
					var removing, ending time.Duration
					var bytes uint64
					for b.Loop() {
						g := &grower{st: state.New(0), now: 1}
						if end != "upgrade" {
							g.apply(&state.UpgradeTrash{})
						}
						g.apply(&state.SetAttr{Ino: inode.Root, Valid: inode.SetTrash, Trash: 1})
						dir := g.apply(&state.Make{Parent: inode.Root, Name: "d", What: inode.Dir}).Ino
						file := g.apply(&state.Make{Parent: inode.Root, Name: "f", What: inode.File}).Ino
						begun := spent()
						for i := range n {
							name := "lock"
							if shape == "files" {
								name = fmt.Sprintf("file%07d", i)
							}
							if shape == "links" {
								g.apply(&state.Link{Ino: file, Parent: dir, Name: name})
							} else {
								g.apply(&state.Make{Parent: dir, Name: name, What: inode.File})
							}
							g.apply(&state.DiscardBy{Remove: state.Remove{Parent: dir, Name: name}, By: by})
						}
						g.apply(&state.DiscardBy{Remove: state.Remove{Parent: inode.Root, Name: "d", Dir: true}, By: by})
						removing, begun, bytes = removing+spent()-begun, spent(), g.st.Memory()
						g.endTrash(end)
						if ending += spent() - begun; g.err != nil {
							b.Fatal(g.err)
						}
					}
					b.ReportMetric(float64(removing)/float64(b.N*n), "ns/removal")
					b.ReportMetric(float64(ending)/float64(b.N*n), "ns/"+end)
					b.ReportMetric(float64(bytes)/float64(n), "B/name")
				})
			}
		}
	}
}

// endTrash restores every version in the removed directory d, has it expire, or converts it.
func (g *grower) endTrash(how string) {
	switch how {
	case "upgrade":
		g.apply(&state.UpgradeTrash{})
	case "restore":
		d, _ := g.st.Trash().Newest(g.st.TrashTop(), "d")
		for g.apply(&state.Recover{Entries: []state.TrashPlace{d.TrashPlace}, Selection: state.Selection{All: true}}); g.st.Returning(); {
			g.apply(&state.Expire{Max: 512})
		}
	default:
		for g.apply(&state.Expire{Until: 1 << 62, Max: 512}).More {
		}
	}
}

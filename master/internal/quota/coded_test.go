package quota

import (
	"errors"
	"testing"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/data/class"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/wire"
)

const mib = 1 << 20

// define gives class 10 its rules, and d that class.
func (f *fixture) define(keep, archive string) {
	def := state.ClassDef{Number: 10, Name: "cold", ArchiveBy: state.ByMtime}
	def.Rules[class.Keep], def.Rules[class.Archive] = keep, archive
	f.Apply(&state.SetClass{Def: def})
	f.Apply(&state.SetMany{Inos: []inode.Ino{f.d}, Valid: inode.SetGoal, Goal: 10})
}

func TestRealSizeUnderACode(t *testing.T) {
	f := newFixture(t)
	f.define("2", "")
	long, short := f.Create("d/long", 7, 8*mib), f.Create("d/short", 7, 1000)
	f.Create("d/sparse", 7, chunk.Size+1000) // its short last chunk does not exist
	want := func(when string, real uint64) {
		t.Helper()
		sum, _ := f.State.Counters(f.d)
		user := f.State.Used(state.QuotaOf{Kind: state.UserQuota, ID: 7})[inode.UsedReal]
		if err := f.State.Check(); sum.Real != real || user != real || err != nil {
			t.Errorf("%s: the directory has %d, its user %d, want %d; %v", when, sum.Real, user, real, err)
		}
	}
	want("in copies", 2*(72*mib+1000))
	f.define("ec(4,2)", "")
	want("under a code", 108*mib+3000)
	f.Code(long, 4, 2)
	want("coded", 108*mib+3000)
	f.define("2", "ec(4,2)")
	want("with a code for the archive", 144*mib+3000)
	f.define("ec(4,2)", "")
	f.Apply(&state.SetAttr{Ino: short, Valid: inode.SetSize, Size: mib})
	want("grown", 109*mib+mib/2)
	f.Apply(&state.SetAttr{Ino: long, Valid: inode.SetSize, Size: 10})
	want("cut", 97*mib+mib/2+30)
	f.Apply(&state.SetMany{Inos: []inode.Ino{long}, Valid: inode.SetGoal, Goal: 1})
	want("with a goal", 97*mib+mib/2+10)
	a := f.m.attr(long)
	if more := f.m.growthUnder(&a, state.ClassesOf(f.State).Get(10)); more != 20 {
		t.Errorf("the way back needs %d", more)
	}
}

// A mount asks for three times its bytes, since it knows only the goal.
func TestCodedFilesFillAQuota(t *testing.T) {
	const limit, step = 60 * mib, mib / 4
	f := newFixture(t)
	f.define("ec(4,2)", "")
	f.limit("realsize", limit)
	if df := f.m.StatDir(f.d, &wire.StatFSReply{Free: wire.NoLimit}); df.Avail != 40*mib {
		t.Errorf("%d bytes are shown as free", df.Avail)
	}
	file, size := f.Create("d/f", 7, step), uint64(step)
	for {
		reply, err := f.m.Grant(1, &wire.Borrow{Ino: file, Need: inode.Usage{inode.UsedReal: 3 * step}})
		if errors.Is(err, status.QuotaExceeded) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		size += step + reply.Room[inode.UsedReal]/3
		f.Apply(&state.SetAttr{Ino: file, Valid: inode.SetSize, Size: size})
	}
	if sum, _ := f.State.Counters(f.d); sum.Real > limit || sum.Real <= limit-3*step {
		t.Errorf("it ends at %d of %d", sum.Real, limit)
	}
}

package trashkeeper

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/internal/pipeline"
	"github.com/varvefs/varve/master/internal/pipeline/pipelinetest"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// trashVersions fills the trash with two versions of each name: in living directories, and in two removed ones of each
// path. The user 7 may not change "locked".
func (f *fixture) trashVersions() {
	files := func(dir string) {
		for range 2 {
			f.Advance(time.Second)
			f.trashFiles(dir+"/a.c", dir+"/b.c", dir+"/c.h")
		}
	}
	f.Mkdir("top")
	for _, dir := range []string{"top/gone", "top/gone", "top/again", "top/again"} {
		f.Mkdir(dir)
		for _, sub := range []string{"/locked", "/sub"} {
			f.Mkdir(dir + sub)
			if files(dir + sub); sub == "/locked" {
				f.Apply(&state.SetAttr{Ino: f.At(dir + sub), Valid: inode.SetMode, Mode: 0o755})
			}
			f.remove(dir + sub)
		}
		files(dir)
		f.remove(dir)
	}
	f.Mkdir("top/again")
	f.Mkdir("top/living")
	files("top/living")
	files("top")
}

// names lists a tree, with the inodes of its files.
func (f *fixture) names(dir inode.Ino, prefix string) (list []string) {
	f.State.ReadDir(dir, 0, 1000, func(name string, _ uint64, ino inode.Ino) bool {
		list = append(append(list, fmt.Sprint(prefix, name, " ", ino)), f.names(ino, prefix+name+"/")...)
		return true
	})
	return list
}

// trashCommand is a command of a tool on trashVersions.
type trashCommand struct {
	purge bool
	uid   uint32
	path  string
	only  *wire.TrashChoice
}

// run sends the parts of the command as a tool and its mount do, and adds up the answers. With failovers, the leader
// changes after every entry, and the first answer to each part is lost. With slow, each part takes one batch.
func (c trashCommand) run(t *testing.T, failovers, slow bool) (sum wire.TrashWorkReply, names []string) {
	f := newFixture(t, Config{})
	f.trashVersions()
	tool := f.root()
	tool.Caller.Uid, tool.Caller.Gid = c.uid, c.uid
	ask := func() (reply *wire.TrashWorkReply) {
		for reply == nil {
			j := &job{k: f.k, restore: !c.purge}
			j.args = &wire.TrashWorkArgs{Ino: uint64(inode.Root), Paths: []string{c.path}, Only: c.only, Call: 1}
			j.answer = func(r *wire.TrashWorkReply, err error) {
				if reply = r; err != nil {
					t.Fatal(err)
				}
			}
			logged := len(f.Logged)
			if j.start(tool); slow {
				j.until = time.Time{}
			}
			for reply == nil && (!failovers || len(f.Logged) == logged) {
				if !f.Step() || len(f.Logged) > 1000 {
					t.Fatalf("no answer after %d entries", len(f.Logged))
				}
			}
			if failovers {
				f.Depose()
				f.k.Close()
				f.k = New(f, f.State, f, f.k.cfg)
			}
		}
		return reply
	}
	for seq, more := uint64(1), true; more; seq++ {
		tool.Request = pipeline.Request{Session: pipelinetest.Session, Seq: seq, Done: seq - 1, Resumable: true}
		r := ask()
		if failovers {
			r = ask()
		}
		sum.Inodes, sum.Bytes, sum.Left, more = sum.Inodes+r.Inodes, sum.Bytes+r.Bytes, sum.Left+r.Left, r.More
		for _, item := range r.Items {
			sum.Items = append(sum.Items, wire.TrashItem{To: item.To, Code: item.Code})
		}
	}
	return sum, slices.Concat(f.names(inode.Root, "/"), f.names(f.State.TrashOf(inode.Root), "~/"))
}

// Whenever the leader changes, a command does and reports what it would have without that.
func TestFailoversChangeNoCommand(t *testing.T) {
	at := pipelinetest.New(t).Now().Add(9 * time.Second).UnixNano()
	var inodes, errors int
	for _, c := range []trashCommand{{}, {uid: 7}, {purge: true}, {purge: true, uid: 7}} {
		for _, c.path = range []string{"top", "top/a.c", "top/gone", "top/again", "top/gone/sub", "top/gone/a.c"} {
			for _, c.only = range []*wire.TrashChoice{nil, {Name: "*.c"}, {Every: true}, {At: at}} {
				want, wantNames := c.run(t, false, false)
				if inodes += int(want.Inodes); slices.ContainsFunc(want.Items, func(i wire.TrashItem) bool { return i.Code != 0 }) {
					errors++
				}
				for _, slow := range []bool{false, true} {
					if got, names := c.run(t, true, slow); !reflect.DeepEqual(got, want) || !slices.Equal(names, wantNames) {
						t.Errorf("%+v %+v, slow %t: the same names: %t\ngot  %v\nwant %v", c, c.only, slow, slices.Equal(names, wantNames), got, want)
					}
				}
			}
		}
	}
	if inodes == 0 || errors == 0 {
		t.Errorf("the commands took %d inodes, and %d had errors", inodes, errors)
	}
}

// A directory that comes back under another name is not searched a second time, for its older versions.
func TestRestoreByFilterTakesOneVersion(t *testing.T) {
	sum, _ := trashCommand{path: "top", only: &wire.TrashChoice{Name: "c.h"}}.run(t, false, false)
	if dirs := uint64(4*3 + 2); sum.Inodes != dirs {
		t.Errorf("%d files are back in %d directories: %v", sum.Inodes, dirs, sum.Items)
	}
}

// While a master is older, a repeated command still takes no second version, and finds no false error.
func TestRepetitionWithoutCheckpoints(t *testing.T) {
	for _, restore := range []bool{false, true} {
		for left, only := range map[uint64]*wire.TrashChoice{200: nil, 0: {Every: true}} {
			f := newFixture(t, Config{})
			f.trashFiles("f", "f", "f")
			tool := f.root()
			for _, upgraded := range []bool{false, false, true} {
				tool.Request = pipeline.Request{Session: pipelinetest.Session, Seq: 1, Resumable: upgraded}
				var o outcome
				j := &job{k: f.k, restore: restore, answer: func(r *wire.TrashWorkReply, err error) { o = outcome{r, err} }}
				j.args = &wire.TrashWorkArgs{Ino: uint64(inode.Root), Paths: []string{"f"}, Only: only, Call: 1}
				j.start(tool)
				if r := f.want(&o, nil); r.Done != 1 || len(r.Items) > 0 && r.Items[0].Error != "" {
					t.Errorf("restore: %t: %+v", restore, r)
				}
				f.wantBytes(left)
			}
		}
	}
}

// A paused restore whose checkpoint was evicted goes on with its parked plan, and fails if that is gone, too.
func TestEvictedRestoreDoesNotBeginAgain(t *testing.T) {
	for _, want := range []error{nil, pipeline.ErrInterrupted} {
		f := newFixture(t, Config{})
		f.trashVersions()
		tool, o := f.root(), outcome{}
		args := &wire.TrashWorkArgs{Ino: uint64(inode.Root), Paths: []string{"top"}, Only: &wire.TrashChoice{Name: "*.c"}, Call: 1}
		j := &job{k: f.k, restore: true, args: args, answer: func(r *wire.TrashWorkReply, err error) { o = outcome{r, err} }}
		tool.Request = pipeline.Request{Session: pipelinetest.Session, Seq: 1, Resumable: true}
		j.start(tool)
		j.until = time.Time{}
		args.Continues, o = f.want(&o, nil).Paused, outcome{}
		for tool.Request.Seq++; tool.Request.Seq < 1100; tool.Request.Seq++ {
			f.State.Apply(&state.Entry{Op: &state.Nop{}, Checkpoint: &state.Checkpoint{Session: pipelinetest.Session, Seq: tool.Request.Seq}})
		}
		if want != nil {
			f.Depose()
			f.k.Close()
			f.k = New(f, f.State, f, f.k.cfg)
		}
		f.k.Restore(tool, args, j.answer)
		f.want(&o, want)
	}
}

package plan

import (
	"fmt"
	"reflect"
	"testing"

	"github.com/varvefs/varve/internal/moosefs/metadata"
	"github.com/varvefs/varve/internal/moosefs/recorded"
)

func TestPlanOfDirectory(t *testing.T) {
	tree := recorded.Tree(
		"CREATE(1,d,2,511,18,0,0,0):2", "QUOTA(1,0,1,0,5,0,0,0,0,0,0,0,0)", "QUOTA(2,0,1,0,5,0,0,0,0,0,0,0,0)",
		"CREATE(2,f,1,438,18,0,0,0):3", "WRITE(3,1,1,0):1", "LENGTH(3,67108964,1)", "LINK(3,2,inside)", "LINK(3,1,outside)",
		"SNAPSHOT(3,2,copy,0,0,0,[0],18):4,0,0,0,0,1", "SETSCLASS(4,0,3,3,0):1,0,0", "SETXATTR(4,system.x,1,0)",
		"SYMLINK(2,l,a%00,0,0):7", "CREATE(2,fifo,4,438,18,0,0,0):8", "PATADD(*.tmp,0,0,1,1,1,0,0,0)",
	)
	tree.Trash[5], tree.Trash[6], tree.Classes[1] = "d/gone", "other", metadata.Class{Name: "1", Copies: 2}
	p := Make(tree, 2, "/d")
	if got := fmt.Sprint(p.Dirs, p.Files, p.Others, p.Quotas, p.Length, p.Data, p.Shared, p.Disk); got != "1 2 1 1 134217928 100 100 300" {
		t.Error(got)
	}
	got := map[string]string{}
	for _, l := range p.Losses {
		got[l.What] = fmt.Sprint(l.Count, l.Examples)
	}
	if want := map[string]string{
		lossTrash: "1 [/d/gone]", lossOutside: "1 [/d/inside]", lossTarget: "1 [/d/l]", lossXattr: "1 [/d/copy: system.x]",
		lossQuota: "1 [/]", lossClassName: "1 [1]", lossPattern: "1 [*.tmp]",
	}; !reflect.DeepEqual(got, want) {
		t.Error(got)
	}
}

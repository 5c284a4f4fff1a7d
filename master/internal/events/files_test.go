package events

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

func TestListFiles(t *testing.T) {
	paths := map[inode.Ino]string{2: "/a, b", 4: "/line\nend\xff", 5: strings.Repeat("/long", 200)}
	got := ListFiles([]wire.LostName{{Dir: 2}, {Dir: 3}, {Dir: 4}, {Dir: 5, Name: "f"}, {Dir: 2, Name: "c"}}, func(ino inode.Ino) string { return paths[ino] })
	if want := []string{`"/a, b", "/line\nend\xff", "f" at inode 5, "/a, b/c"`}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestListOfManyFiles: each file is named or counted, and no event is cut or held back.
func TestListOfManyFiles(t *testing.T) {
	files := make([]wire.LostName, 100_000)
	texts := ListFiles(files, func(inode.Ino) string { return "/some/file" })
	all := strings.Join(texts, "\n")
	more := fmt.Sprintf(" and %d more", len(files)-strings.Count(all, `"/some/file"`))
	if len(texts) != burst || !strings.HasSuffix(all, more) ||
		slices.ContainsFunc(texts, func(text string) bool { return len(text) > state.MaxEventText }) {
		t.Errorf("%q", texts)
	}
}

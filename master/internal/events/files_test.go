package events

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

func TestListFiles(t *testing.T) {
	paths := map[inode.Ino]string{2: "/a, b", 4: "/line\nend\xff", 5: strings.Repeat("/long", 200)}
	got := ListFiles([]inode.Ino{2, 3, 4, 5}, func(ino inode.Ino) string { return paths[ino] })
	if want := []string{`"/a, b", "/line\nend\xff", inode 5`}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

// TestListOfManyFiles: each file is named or counted, and no event is cut or held back.
func TestListOfManyFiles(t *testing.T) {
	files := make([]inode.Ino, 100_000)
	texts := ListFiles(files, func(inode.Ino) string { return "/some/file" })
	all := strings.Join(texts, "\n")
	more := fmt.Sprintf(" and %d more", len(files)-strings.Count(all, `"/some/file"`))
	if len(texts) != burst || !strings.HasSuffix(all, more) ||
		slices.ContainsFunc(texts, func(text string) bool { return len(text) > state.MaxEventText }) {
		t.Errorf("%q", texts)
	}
}

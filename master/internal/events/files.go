package events

import (
	"fmt"
	"path"
	"strconv"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/wire"
)

// listRoom is the part of an event's text for paths. The rest is for the count of further files.
const listRoom = state.MaxEventText - len(" and 4294967295 more")

// ListFiles makes the texts of events that name files: no more of them than the limiter admits at once. A file without a
// Name is its Dir itself. It leaves out those for whose Dir pathOf returns "".
func ListFiles(files []wire.LostName, pathOf func(inode.Ino) string) (texts []string) {
	for i, f := range files {
		name := pathOf(f.Dir)
		if name == "" {
			continue
		}
		if name = strconv.Quote(path.Join(name, f.Name)); len(name) > listRoom {
			name = fmt.Sprintf("%.40q at inode %d", f.Name, uint64(f.Dir))
		}
		switch last := len(texts) - 1; {
		case last >= 0 && len(texts[last])+len(", ")+len(name) <= listRoom:
			texts[last] += ", " + name
		case len(texts) < burst:
			texts = append(texts, name)
		default:
			texts[last] += fmt.Sprintf(" and %d more", len(files)-i)
			return texts
		}
	}
	return texts
}

package events

import (
	"fmt"
	"strconv"

	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/master/state"
)

// listRoom is the part of an event's text for paths. The rest is for the count of further files.
const listRoom = state.MaxEventText - len(" and 4294967295 more")

// ListFiles makes the texts of events that name files: no more of them than the limiter admits at once. It leaves out
// a file for which path returns "".
func ListFiles(files []inode.Ino, path func(inode.Ino) string) (texts []string) {
	for i, ino := range files {
		name := path(ino)
		if name == "" {
			continue
		}
		if name = strconv.Quote(name); len(name) > listRoom {
			name = fmt.Sprint("inode ", uint64(ino))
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

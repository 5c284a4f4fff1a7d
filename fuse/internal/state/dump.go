package state

import (
	"fmt"
	"io"
	"os"
)

// Dump prints the state in a file, but for the data of requests. Another process may have it.
func Dump(w io.Writer, file *os.File) error {
	s, err := Inspect(file)
	if err != nil {
		return err
	}
	m := s.Mount
	fmt.Fprintf(w, "mount: {Dir:%q Connection:%d Root:%d Protocol:7.%d Flags:%#x MaxWrite:%d}\n",
		s.Mountpoint(), m.Connection, m.Root.Load(), m.Protocol, m.Flags, m.MaxWrite)
	for _, q := range s.Requests.Inherit() {
		h := q.Header()
		fmt.Fprintf(w, "request %d: {Opcode:%d Node:%d Thread:%d Begun:%v}\n", h.Unique, h.Opcode, h.NodeId, h.Pid, q.Begun())
	}
	s.oldest.Dump(w, "oldest")
	s.Handles.Dump(w, "handle")
	s.LateWrites.Dump(w, "late writes")
	s.Cached.Dump(w, "cached")
	s.owners.Dump(w, "lock owner")
	for _, r := range s.aliases.All() {
		fmt.Fprintf(w, "dentry: %+v %q\n", *r, s.text(r.name))
	}
	s.views.Dump(w, "view")
	return s.Close()
}

package operator

import (
	"bufio"
	"fmt"
	"io"
	"iter"
	"strings"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/internal/json"
	"github.com/varvefs/varve/wire"
)

// printDiskFiles prints the chunks on a disk as they come: there may be millions. The sum goes to summary.
func printDiskFiles(out, summary io.Writer, parts iter.Seq2[[]wire.DiskChunk, error], asJSON bool) error {
	w := bufio.NewWriter(out)
	enc := json.NewEncoder(w)
	var all, only, maybe uint64
	var last string // the chunk of the line before
	for part, err := range parts {
		if err != nil {
			return err
		}
		for i := range part {
			k := &part[i]
			if asJSON {
				if err := enc.Encode(k); err != nil {
					return err
				}
				continue
			}
			if all == 0 {
				fmt.Fprintln(w, "OTHER COPIES  CHUNK  FILE")
			}
			fmt.Fprintf(w, "%-12d  %-5d  %s\n", k.Others, k.Index, fileNames(k.Paths, k.Ino)+moreFiles(k.More))
			if all > 0 && k.ID == last {
				continue
			}
			if all, last = all+1, k.ID; k.Others == 0 {
				only++
			}
			if k.Maybe {
				maybe++
			}
		}
		if err := w.Flush(); err != nil {
			return err
		}
	}
	if !asJSON {
		fmt.Fprintf(summary, "%d chunks; %d of them have no other valid copy\n", all, only)
	}
	if maybe > 0 {
		fmt.Fprintf(summary, "%d may be on another disk of the chunkserver: it has not said on which\n", maybe)
	}
	return nil
}

// fileNames lists the names of a file.
func fileNames(paths []string, ino uint64) string {
	if len(paths) == 0 {
		return fmt.Sprintf("inode %d, which was removed", ino)
	}
	names := make([]string, len(paths))
	for i, path := range paths {
		names[i] = output.Printable(path)
	}
	return strings.Join(names, ", ")
}

// moreFiles ends the last line of a chunk that too many files share.
func moreFiles(n uint64) string {
	if n == 0 {
		return ""
	}
	return fmt.Sprintf(" (and %d more files)", n)
}

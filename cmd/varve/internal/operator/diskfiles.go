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
			if all++; all == 1 {
				fmt.Fprintln(w, "OTHER COPIES  CHUNK  FILE")
			}
			if k.Others == 0 {
				only++
			}
			if k.Maybe {
				maybe++
			}
			fmt.Fprintf(w, "%-12d  %-5d  %s\n", k.Others, k.Index, fileNames(k.Paths, k.Ino))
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

// fileNames names the files that have a chunk.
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

package moosefs

import (
	"context"
	"crypto/md5"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/cmd/varve/internal/attrs"
	"github.com/varvefs/varve/cmd/varve/internal/fileinfo"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/cmd/varve/internal/target"
	"github.com/varvefs/varve/wire"
)

// copyStates are the words of MooseFS for what wire.CopyInfo says.
var copyStates = map[string]string{"valid": "VALID", "stale": "WRONG VERSION", "damaged": "INVALID"}

// fileInfoCommand is mfsfileinfo [-q] [-s] FILE...
func fileInfoCommand(name string) *cobra.Command {
	var quick, signature, checksums bool
	c := newTool("show where the chunks of files are", syntax{use: "FILE...", least: 1}, func(m *call, paths []string) error {
		if checksums {
			return errors.New("-c is not there: chunkservers compare all that they have with its checksums, and 'varve status' says what they found; -s makes a signature of the file")
		}
		for _, path := range paths {
			m.each([]string{path}, onlyFiles, func(ctx context.Context, shown string, t *admin.Target) error {
				if quick {
					return checkFile(ctx, m, shown, t)
				}
				info, err := target.Await(ctx, t.FileInfo)
				if err != nil {
					return err
				}
				printChunks(shown, info)
				if !signature {
					return nil
				}
				sum, err := signatureOf(path, info)
				if err == nil {
					fmt.Printf("%s signature: %X\n", shown, sum)
				}
				return err
			})
		}
		return nil
	})(name)
	c.Flags().BoolVarP(&quick, "quick", "q", false, "only count valid copies")
	c.Flags().BoolVarP(&checksums, "checksums", "c", false, "not there; chunkservers check what they have by themselves")
	c.Flags().BoolVarP(&signature, "signature", "s", false, "read the file and print MooseFS's signature of what is in it")
	return c
}

func printChunks(path string, info *wire.FileInfo) {
	fmt.Printf("%s:\n", path)
	if len(info.Chunks) == 0 {
		fmt.Println("\tno chunks - empty file")
	}
	next := uint32(0)
	for _, ch := range info.Chunks {
		for ; next < ch.Index; next++ {
			fmt.Printf("\tchunk %d: empty\n", next)
		}
		next++
		var id uint64
		if _, err := fmt.Sscanf(ch.ID, "%x", &id); err != nil {
			id = 0
		}
		fmt.Printf("\tchunk %d: %016X_%08X / (id:%d ver:%d)\n", ch.Index, id, ch.Version, id, ch.Version)
		for i, k := range ch.Copies {
			fmt.Printf("\t\tcopy %d: %s (status:%s)\n", i+1, k.Addr, copyStates[k.State])
		}
		if !fileinfo.HasValid(ch.Copies) && fileinfo.MustHaveCopies(&ch) {
			fmt.Println("\t\tno valid copies !!!")
		}
		if ch.Stripe != nil {
			printParts(ch.Stripe)
		}
	}
}

func printParts(s *wire.StripeInfo) {
	for i, part := range s.Parts {
		head := fmt.Sprintf("\t\tpart %d/%d (%s)", i+1, len(s.Parts), fileinfo.PartKind(s, i))
		for _, k := range part.Copies {
			fmt.Printf("%s: %s (status:%s)\n", head, k.Addr, copyStates[k.State])
		}
		if len(part.Copies) == 0 {
			fmt.Println(head + ": missing")
		}
	}
	if fileinfo.ValidParts(s) < s.Need { // with the words that scripts look for
		fmt.Println("\t\tno valid copies !!! (too few parts)")
	}
}

// signatureBlock is what MooseFS makes a checksum of.
const signatureBlock = 64 << 10

// signatureOf reads a file and makes of it what mfsfileinfo -s makes of the checksums that MooseFS stores: so a copy
// can be compared with the file in a MooseFS from which it came. Chunks that do not exist do not count.
func signatureOf(path string, info *wire.FileInfo) ([]byte, error) {
	if strings.HasPrefix(path, "varve:") {
		return nil, errors.New("the signature needs a path on a mount")
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()
	sum, block := md5.New(), make([]byte, signatureBlock)
	for _, ch := range info.Chunks {
		part := io.NewSectionReader(f, int64(ch.Index)*chunk.Size, chunk.Size)
		for {
			n, err := io.ReadFull(part, block)
			if n > 0 {
				clear(block[n:])
				sum.Write(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(block)))
			}
			if err == io.EOF || err == io.ErrUnexpectedEOF {
				break
			}
			if err != nil {
				return nil, err
			}
		}
	}
	return sum.Sum(nil), nil
}

// checkFileCommand is mfscheckfile FILE...
func checkFileCommand(name string) *cobra.Command {
	takes := syntax{use: "FILE...", least: 1, numbers: true}
	return newTool("count the valid copies of the chunks of files", takes, func(m *call, paths []string) error {
		m.each(paths, onlyFiles, func(ctx context.Context, path string, t *admin.Target) error { return checkFile(ctx, m, path, t) })
		return nil
	})(name)
}

func checkFile(ctx context.Context, m *call, path string, t *admin.Target) error {
	k, err := target.Await(ctx, t.CheckFile)
	if err != nil {
		return err
	}
	fmt.Printf("%s:\n", path)
	row := func(label string, n uint64) {
		if n > 0 {
			fmt.Printf(" %-24s%s\n", label, m.numbers.Column(n, output.InPieces))
		}
	}
	for copies, n := range k.Copies {
		noun := "copies"
		if copies == 1 {
			noun = "copy"
		}
		row(fmt.Sprintf("chunks with %d %s:", copies, noun), n)
		for i := range k.Stripes {
			if c := &k.Stripes[i]; c.Copies == copies {
				row(" of these as "+fileinfo.StripeText(c)+":", c.Chunks)
			}
		}
	}
	row("empty (zero) chunks:", k.Holes)
	return nil
}

// countTree adds up what a tree has. It walks it, as MooseFS does; 'varve dirinfo' has counters.
func countTree(ctx context.Context, t *admin.Target, of string) (*wire.GoalReply, error) {
	var seen atomic.Uint64
	defer output.Progress("counting", func() (uint64, uint64) { return seen.Load(), 0 })()
	return attrs.CountListable(ctx, t, of, true, seen.Store)
}

// dirInfoCommand is mfsdirinfo [-idfclsr] [-p] PATH...
func dirInfoCommand(name string) *cobra.Command {
	var precise bool
	columns := []struct {
		letter, label, help string
		unit                output.Unit
		value               func(*wire.DirInfo) uint64
		chosen              bool
	}{
		{letter: "i", label: " inodes:", help: "inodes", value: func(d *wire.DirInfo) uint64 { return d.Inodes }},
		{letter: "d", label: "  directories:", help: "directories", value: func(d *wire.DirInfo) uint64 { return d.Dirs }},
		{letter: "f", label: "  files:", help: "files", value: func(d *wire.DirInfo) uint64 { return d.Files }},
		{letter: "c", label: " chunks:", help: "chunks", value: func(d *wire.DirInfo) uint64 { return d.Chunks }},
		{letter: "l", label: " length:", help: "length", unit: output.InBytes, value: func(d *wire.DirInfo) uint64 { return d.Length }},
		{letter: "s", label: " size:", help: "size", unit: output.InBytes, value: func(d *wire.DirInfo) uint64 { return d.Size }},
		{letter: "r", label: " realsize:", help: "realsize", unit: output.InBytes, value: func(d *wire.DirInfo) uint64 { return d.Real }},
	}
	do := func(m *call, paths []string) error {
		some := false
		for i := range columns {
			some = some || columns[i].chosen
		}
		show := func(name string, d *wire.DirInfo) {
			var line []string
			if !some {
				fmt.Printf("%s:\n", name)
			}
			for _, k := range columns {
				if k.chosen {
					line = append(line, m.numbers.Text(k.value(d), k.unit))
				} else if !some {
					fmt.Printf("%-15s%s\n", k.label, m.numbers.Wide(k.value(d), k.unit, true))
				}
			}
			if some {
				fmt.Println(strings.Join(append(line, name), "\t"))
			}
		}
		m.each(paths, filesAndDirs, func(ctx context.Context, path string, t *admin.Target) error {
			r, err := countTree(ctx, t, wire.CountInfo)
			if err != nil {
				return err
			}
			show(path, r.Info)
			if precise {
				if r, err = countTree(ctx, t, wire.CountUnique); err == nil {
					show(path+" (precise data)", r.Info)
				}
			}
			return err
		})
		return nil
	}
	c := newTool("show what is below directories, or what a file has", syntax{use: "PATH...", least: 1, numbers: true}, do)(name)
	for i := range columns {
		c.Flags().BoolVarP(&columns[i].chosen, columns[i].help, columns[i].letter, false, "print only this, and others that are asked for")
	}
	c.Flags().BoolVarP(&precise, "precise", "p", false, "then count each file once, whatever names it has, and the copies that exist")
	return c
}

// fileRepairCommand is mfsfilerepair FILE...
func fileRepairCommand(name string) *cobra.Command {
	takes := syntax{use: "FILE...", least: 1, numbers: true}
	return newTool(fileinfo.RepairShort, takes, func(m *call, paths []string) error {
		m.each(paths, onlyFiles, func(ctx context.Context, path string, t *admin.Target) error {
			r, err := target.Await(ctx, t.Repair)
			if err == nil {
				fileinfo.PrintRepair(path, r, m.numbers)
			}
			return err
		})
		return nil
	})(name)
}

// filePathsCommand is mfsfilepaths PATH|INODE...
func filePathsCommand(name string) *cobra.Command {
	return newTool("show all paths of files and directories, or of inode numbers", syntax{use: "PATH|INODE...", least: 1}, func(m *call, paths []string) error {
		for _, path := range paths {
			r, err := fileinfo.Paths(m.cmd.Context(), m.find, path)
			if err != nil {
				m.fail(path, err)
				continue
			}
			fileinfo.PrintPaths(output.Printable(path), r)
		}
		return nil
	})(name)
}

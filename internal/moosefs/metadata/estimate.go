package metadata

import "github.com/varvefs/varve/inode"

// maxIndex bounds the list of chunks that one line can make: that of a file of 1 PiB.
const maxIndex = 1<<24 - 1

// Estimate follows the names, chunks and lengths that a line states, and passes over one that does not fit. That is
// good enough to count files and bytes without a mount. No copy may be made from such a tree.
func (t *Tree) Estimate(l Line) {
	switch args := &l.args; string(l.Op) {
	case "CREATE":
		dir, name := args.ino(), args.bytes()
		t.estimateNew(dir, name, l.results.ino(), &Inode{Attr: Attr{Kind: Kind(args.u8())}})
	case "SYMLINK":
		dir, name := args.ino(), args.bytes()
		t.estimateNew(dir, name, l.results.ino(), &Inode{Attr: Attr{Kind: Symlink}, Target: string(args.bytes())})
	case "LINK":
		if ino := args.ino(); t.Attr(ino).Kind != Dir {
			t.estimateName(args.ino(), args.bytes(), ino)
		}
	case "UNLINK":
		t.estimateRemoval(args.ino(), args.bytes())
	case "MOVE":
		from, name := args.ino(), args.bytes()
		if ino := t.estimateRemoval(from, name); ino != 0 {
			t.estimateName(args.ino(), args.bytes(), ino)
		}
	case "WRITE":
		if ino, index := args.ino(), args.number(maxIndex); t.Attr(ino).Kind == File {
			t.setChunk(t.node(ino), uint32(index), l.Overwritten())
		}
	case "LENGTH":
		if ino := args.ino(); t.Attr(ino).Kind == File {
			t.node(ino).Size = args.number(inode.SizeMax)
		}
	}
}

func (t *Tree) estimateNew(dir Ino, name []byte, ino Ino, in *Inode) {
	if up := t.Attr(dir); ino > Root && t.Links(ino) == 0 && in.Kind >= File && in.Kind <= Socket && up.Kind == Dir {
		in.Class, in.TrashHours = up.Class, up.TrashHours
		t.Put(ino, &Inode{})
		t.Put(ino, in)
		t.estimateName(dir, name, ino)
	}
}

// estimateName gives a directory only one name. So one that is moved below itself is out of reach, and no walk circles.
func (t *Tree) estimateName(dir Ino, name []byte, ino Ino) {
	if kind := t.Attr(ino).Kind; t.Attr(dir).Kind == Dir && ValidName(name) && kind >= File && kind <= Socket {
		t.estimateRemoval(dir, name)
		t.attach(dir, ino, name)
	}
}

// estimateRemoval returns the inode that had the name, or 0.
func (t *Tree) estimateRemoval(dir Ino, name []byte) (ino Ino) {
	if t.Attr(dir).Kind != Dir {
		return 0
	}
	if e := t.find(dir, name); e != nil {
		ino, e.child = e.child, 0
		t.node(ino).links--
	}
	return ino
}

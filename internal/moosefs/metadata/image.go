package metadata

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/varvefs/varve/inode"
)

// The errors of ReadImage and ParseLine wrap one of these, or are those of the reader.
var (
	ErrCut     = errors.New("is cut short")
	ErrDamaged = errors.New("is damaged")
	ErrUnknown = errors.New("is not known")
	ErrFork    = errors.New("is not one of MooseFS")
)

const (
	signature    = "MFSM 2.0"
	newSignature = "MFSM NEW"
	endMarker    = "[MFS EOF MARKER]"
	maxField     = 1 << 20 // the longest field, and the size of the buffer
)

// sections are in the order of the image. All must be there, but PATT only in MooseFS 4. A version without a reader is
// passed over.
var sections = []struct {
	name    string
	readers map[string]func(*imageReader)
}{
	{"SESS", versions{"1.5": (*imageReader).sessions, "1.6": (*imageReader).sessions}},
	{"SCLA", versions{"1.6": (*imageReader).classes3, "1.<": (*imageReader).classes4}},
	{"PATT", versions{"1.1": (*imageReader).patterns}},
	{"NODE", versions{"1.4": (*imageReader).inodes}}, {"EDGE", versions{"1.1": (*imageReader).directories}},
	{"FREE", versions{"1.0": nil}}, {"QUOT", versions{"1.1": (*imageReader).quotas}},
	{"XATR", versions{"1.0": (*imageReader).xattrs}}, {"PACL", versions{"1.1": (*imageReader).acls}},
	{"OPEN", versions{"1.0": (*imageReader).openFiles}},
	{"FLCK", versions{"1.0": nil}}, {"PLCK", versions{"1.0": nil}}, {"CSDB", versions{"1.3": nil}},
	{"CHNK", versions{"1.1": (*imageReader).chunks3, "1.2": (*imageReader).chunks4}},
}

type versions = map[string]func(*imageReader)

// forks are named by the first letters of their images.
var forks = map[string]string{"LIZM": "LizardFS", "SFSM": "SaunaFS", "SAUM": "SaunaFS"}

// imageReader reads zeros after its first error, and zeros end every list.
type imageReader struct {
	*Tree
	in      *bufio.Reader
	section string
	left    uint64 // bytes of it
	err     error
}

var zeros [64]byte

// bytes is good until the next read. After an error it may be shorter than n.
func (r *imageReader) bytes(n uint32) []byte {
	if uint64(n) > r.left || n > maxField {
		r.damaged("a field of %d bytes does not fit", n)
	}
	if r.err == nil {
		b, err := r.in.Peek(int(n))
		if err == nil {
			_, _ = r.in.Discard(int(n)) // they are buffered
			r.left -= uint64(n)
			return b
		}
		if r.err = err; errors.Is(err, io.EOF) {
			r.err = fmt.Errorf("the image %w in %s", ErrCut, r.section)
		}
	}
	return zeros[:min(n, uint32(len(zeros)))]
}

func (r *imageReader) u8() uint8   { return r.bytes(1)[0] }
func (r *imageReader) u16() uint16 { return binary.BigEndian.Uint16(r.bytes(2)) }
func (r *imageReader) u32() uint32 { return binary.BigEndian.Uint32(r.bytes(4)) }
func (r *imageReader) u64() uint64 { return binary.BigEndian.Uint64(r.bytes(8)) }

func (r *imageReader) damaged(format string, args ...any) {
	if r.err == nil {
		r.err = fmt.Errorf("the image %w in %s: %s", ErrDamaged, r.section, fmt.Sprintf(format, args...))
	}
}

// skipRest passes over what is left of a section.
func (r *imageReader) skipRest() {
	for r.left > 0 && r.err == nil {
		r.bytes(uint32(min(r.left, maxField)))
	}
}

// header reports whether sections follow.
func (r *imageReader) header() bool {
	r.section, r.left = "its header", 24
	switch s := string(r.bytes(8)); {
	case r.err != nil:
	case s == newSignature:
		r.Version = 1
	case s == signature:
		r.Version, r.Cluster = r.u64(), r.u64()
		return true
	case forks[s[:4]] != "":
		r.err = fmt.Errorf("the image %w, but of %s", ErrFork, forks[s[:4]])
	case s[:5] == signature[:5]:
		r.err = fmt.Errorf("version %q of the image %w", s[5:], ErrUnknown)
	default:
		r.damaged("it does not begin with %q", signature)
	}
	return false
}

// ImageVersion reads only the Tree.Version of an image.
func ImageVersion(in io.Reader) (uint64, error) {
	r := imageReader{Tree: &Tree{}, in: bufio.NewReader(in)}
	r.header()
	return r.Version, r.err
}

// ReadImage reads a metadata.mfs.
func ReadImage(in io.Reader) (*Tree, error) {
	r := imageReader{Tree: newTree(), in: bufio.NewReaderSize(in, maxField)}
	if !r.header() {
		r.makeNew()
		return r.Tree, r.err
	}
	for _, s := range sections {
		if next, _ := r.in.Peek(4); s.name == "PATT" && string(next) != s.name {
			continue
		}
		r.section, r.left = "the header of section "+s.name, 16
		name, size := string(r.bytes(8)), r.u64()
		read, known := s.readers[name[5:]]
		switch {
		case r.err != nil:
			return nil, r.err
		case name[:4] != s.name:
			return nil, fmt.Errorf("an image with section %q in place of %s %w", name, s.name, ErrUnknown)
		case !known:
			return nil, fmt.Errorf("version %q of section %s %w", name[5:], s.name, ErrUnknown)
		}
		if r.section, r.left = "section "+s.name, size; read == nil {
			r.skipRest()
		} else if read(&r); r.left > 0 {
			r.damaged("%d bytes follow its end", r.left)
		}
	}
	r.section, r.left = "its end", uint64(len(endMarker))
	if end := string(r.bytes(uint32(r.left))); r.err == nil && end != endMarker {
		return nil, fmt.Errorf("section %q %w", end[:8], ErrUnknown)
	}
	if r.Full() {
		r.damaged("it has more than 2^32 names or chunks")
	}
	return r.Tree, r.err
}

// makeNew makes what a master of MooseFS 3 begins with. One of MooseFS 4 differs only in its classes.
func (t *Tree) makeNew() {
	for copies := uint8(1); copies <= 9; copies++ {
		t.Classes[copies] = goalClass(copies)
	}
	t.Put(Root, &Inode{Attr: Attr{Kind: Dir, Mode: 0o777, Class: 2, TrashHours: 24}})
}

const sessionReadOnly = 1

func (r *imageReader) sessions() {
	r.u32()
	counters := uint32(r.u16())
	for {
		id, _, nameBytes := r.u32(), r.u64(), r.u32()
		s := Session{IP: r.u32(), Root: Ino(r.u32())}
		s.ReadOnly = r.u8()&sessionReadOnly != 0
		r.bytes(32 + 4) // the rules of its export, and since when it is away
		if r.bytes(2 * 4 * counters); id == 0 {
			return
		}
		s.MountPoint = string(r.bytes(nameBytes))
		r.Sessions[id] = s
	}
}

func (r *imageReader) patterns() {
	for {
		globBytes, p := r.u8(), Pattern{Uid: r.u32(), Gid: r.u32()}
		if globBytes == 0 {
			return
		}
		r.bytes(7) // what it sets
		p.Glob = string(r.bytes(uint32(globBytes)))
		r.Patterns[p] = true
	}
}

func (r *imageReader) inodes() {
	highest, count := Ino(r.u32()), r.u32()
	for kind := Kind(r.u8()); kind != 0; kind = Kind(r.u8()) {
		b, be := r.bytes(31), binary.BigEndian
		ino := Ino(be.Uint32(b))
		if ino == 0 || ino > highest || kind > Sustained || r.Attr(ino).Kind != 0 {
			r.damaged("inode %d of type %d is out of range, or there twice", ino, kind)
			return
		}
		n := r.node(ino)
		n.Attr = Attr{
			Kind: kind, Class: b[4], Flags: inode.Extra(b[5]), WinAttr: b[6], Mode: be.Uint16(b[7:]) & 0o7777,
			Uid: be.Uint32(b[9:]), Gid: be.Uint32(b[13:]), Atime: be.Uint32(b[17:]), Mtime: be.Uint32(b[21:]),
			Ctime: be.Uint32(b[25:]), TrashHours: be.Uint16(b[29:]),
		}
		r.highest, r.Time, count = max(r.highest, ino), max(r.Time, n.Ctime), count-1
		r.content(ino, n)
	}
	if count != 0 || r.Attr(Root).Kind != Dir {
		r.damaged("the count of inodes is wrong, or the top directory is missing")
	}
}

func (r *imageReader) content(ino Ino, n *node) {
	switch {
	case n.Kind == BlockDev || n.Kind == CharDev:
		n.ext = r.u32()
	case n.Kind == Symlink:
		n.ext = uint32(r.texts.put(r.bytes(r.u32())))
	case n.Kind.hasChunks():
		n.Size, n.ext = r.u64(), r.chunks.reserve(0)
		for count := r.u32(); n.count < count && r.err == nil; n.count++ {
			r.chunks.add(ChunkID(r.u64()))
		}
		if n.Size > inode.SizeMax {
			r.damaged("inode %d is too long", ino)
		}
	}
}

// directories relies on parents coming before their children, which rules out cycles.
func (r *imageReader) directories() {
	r.u64()
	var previous *edge
	for {
		parent, child, _ := Ino(r.u32()), Ino(r.u32()), r.u64()
		name := r.bytes(uint32(r.u16()))
		up, n := r.nodes.get(uint32(parent)), r.nodes.get(uint32(child))
		switch {
		case child == 0 || r.err != nil:
			return
		case parent == 0 && n.Kind >= Trashed:
			if n.Kind == Trashed {
				r.Trash[child] = string(name)
			}
			continue
		case up.Kind != Dir || up.links == 0 && parent != Root || n.Kind == 0 || n.Kind >= Trashed || child == Root,
			n.Kind == Dir && n.links > 0, !ValidName(name), up.ext != 0 && previous.parent != parent:
			r.damaged("the name %.80q of inode %d in directory %d does not fit the tree", name, child, parent)
			return
		}
		i := r.newEdge(parent, child, name)
		if up.ext == 0 {
			r.node(parent).ext = i
		} else {
			previous.older = i
		}
		if r.node(child).links++; n.Kind == Dir {
			r.node(child).count = i
		}
		previous = r.edges.at(i)
	}
}

func (r *imageReader) quotas() {
	for count := r.u32(); count > 0 && r.err == nil; count-- {
		ino, q := Ino(r.u32()), Quota{Grace: r.u32()}
		_, q.Flags, _ = r.u8(), r.u8(), r.u32()
		q.Soft[0], q.Hard[0] = uint64(r.u32()), uint64(r.u32())
		for i := 1; i < len(q.Soft); i++ {
			q.Soft[i], q.Hard[i] = r.u64(), r.u64()
		}
		if r.Attr(ino).Kind == Dir {
			r.Quotas[ino] = q
		}
	}
}

func (r *imageReader) xattrs() {
	var owner Ino
	var list []Xattr
	for {
		ino, nameBytes, valueBytes := Ino(r.u32()), r.u8(), r.u32()
		if ino != owner && r.Attr(owner).Kind != 0 {
			r.storeXattrs(r.node(owner), slices.Concat(r.storedXattrs(r.node(owner)), list))
		}
		if ino != owner {
			owner, list = ino, list[:0]
		}
		if ino == 0 {
			return
		}
		list = append(list, Xattr{string(r.bytes(uint32(nameBytes))), string(r.bytes(valueBytes))})
	}
}

func (r *imageReader) acls() {
	for {
		ino, which := Ino(r.u32()), aclType(r.u8()-1)
		a := acl{user: r.u16(), group: r.u16(), other: r.u16(), mask: r.u16(), users: r.u16(), groups: r.u16()}
		a.named = string(r.bytes(aclEntry * (uint32(a.users) + uint32(a.groups))))
		switch {
		case ino == 0:
			return
		case which > defaultACL:
			r.damaged("inode %d has an ACL of type %d", ino, which+1)
		case r.Attr(ino).Kind != 0:
			r.setACL(r.node(ino), which, &a)
		}
	}
}

func (r *imageReader) openFiles() {
	for {
		session, ino := r.u32(), Ino(r.u32())
		if ino == 0 {
			return
		}
		r.acquire(session, ino)
	}
}

// chunk reads what both versions have of one. more is false at the end of the list.
func (r *imageReader) chunk() (flags uint8, more bool) {
	b := r.bytes(17)
	id, until := ChunkID(binary.BigEndian.Uint64(b)), binary.BigEndian.Uint32(b[12:])
	if r.Archived += uint64(b[16] & 1); until != 0 && id != 0 {
		r.Locked[id] = until
	}
	return b[16], id != 0
}

func (r *imageReader) chunks3() {
	r.u64()
	for more := true; more; {
		_, more = r.chunk()
	}
}

func (r *imageReader) chunks4() {
	r.u64()
	for more := true; more; {
		var flags uint8
		flags, more = r.chunk()
		classes := uint32(flags>>7)<<8 + uint32(r.u8())
		if r.bytes(4 * classes); classes > 1 {
			r.u8()
		}
	}
}

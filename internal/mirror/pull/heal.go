package pull

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/mirror"
	"github.com/varvefs/varve/internal/mirror/receive"
	"github.com/varvefs/varve/wire"
)

const (
	healWidth = 8       // chunks at a time
	healRate  = 4 << 20 // of the limit, for each of them but the first: all end within a turn
	healPiece = 1 << 20
)

// HealOptions bound a Heal.
type HealOptions struct {
	Limit   uint64        // bytes a second; 0: none
	Time    time.Duration // after which it begins no more chunks; 0: none
	Outside bool          // see wire.HealChunkArgs
	turns   *turns        // nil: it is alone in its process
}

// Healed is what a Heal has done.
type Healed struct {
	Chunks int
	Left   []Unhealed
}

// Unhealed is a chunk that is still lost.
type Unhealed struct {
	wire.LostChunk
	Why error
}

// Living returns the paths of the files that have the chunk now, and not only in snapshots.
func (u *Unhealed) Living() (paths []string) {
	for _, p := range u.Places {
		if !p.Ino.ReadOnly() {
			paths = append(paths, p.Path)
		}
	}
	return paths
}

// Err names a living file that is left, if there is one.
func (h *Healed) Err() error {
	for _, u := range h.Left {
		if paths := u.Living(); len(paths) > 0 {
			return fmt.Errorf("%q cannot be read at this site: %v; see 'varve missing'", paths[0], u.Why)
		}
	}
	return nil
}

// missing returns receive.Options.Missing for a delta from a snapshot of this site.
func (h *Healed) missing(base inode.SnapID) map[receive.Place]bool {
	places := map[receive.Place]bool{}
	for _, u := range h.Left {
		own := map[receive.Place]bool{}
		for _, p := range u.Places {
			if at := (receive.Place{Slot: uint32(p.Ino), Index: p.Index}); !p.Ino.ReadOnly() || p.Ino.Snap() == base {
				own[at] = own[at] || p.Ino.ReadOnly()
			}
		}
		for at, inBase := range own {
			if _, known := places[at]; !known || !inBase {
				places[at] = inBase
			}
		}
	}
	return places
}

var (
	errAway     = errors.New("a chunkserver or disk that is away may have its chunk; bring that back, or forget it")
	errNotThere = errors.New("the other site does not have these bytes")
	errNoTime   = errors.New("its turn has not come yet")
)

// healer is one Heal.
type healer struct {
	HealOptions
	dir    mirror.Dir
	other  *Source
	tool   *admin.Client
	common map[inode.SnapID]inode.SnapID // here -> there
	width  uint64                        // chunks at a time
}

// Heal fetches the chunks that a directory has lost from the snapshots that it has in common with the other site. They
// return to its files and snapshots that had them. In a mirror the session must be the receiver.
func (s *Site) Heal(ctx context.Context, dir inode.Ino, other *Source, o HealOptions) (Healed, error) {
	h := &healer{HealOptions: o, dir: mirror.Dir{Client: s.Client, Ino: dir}, other: other, common: map[inode.SnapID]inode.SnapID{}}
	ours, errHere := h.dir.Snaps(ctx)
	theirs, errThere := other.Snaps(ctx)
	err := cmp.Or(errHere, errThere)
	if err == nil {
		h.tool, err = s.Tool(ctx)
	}
	if err != nil {
		return Healed{}, err
	}
	defer h.tool.Close()
	args := wire.LostChunksArgs{Dir: dir}
	for _, here := range ours {
		if there := Find(theirs, here.UUID); there != nil {
			h.common[here.ID], args.Snaps = there.ID, append(args.Snaps, here.ID)
		}
	}
	lost, err := h.tool.LostChunks(ctx, args)
	if err != nil || len(lost) == 0 {
		return Healed{}, err
	}
	if o.turns != nil {
		if err := o.turns.take(ctx); err != nil {
			return Healed{}, err
		}
		defer o.turns.leave()
	}
	return h.all(ctx, lost), ctx.Err()
}

// all goes in a random order, so that chunks which both sites lack do not use up the time of each Heal.
func (h *healer) all(ctx context.Context, lost []wire.LostChunk) (res Healed) {
	h.width = min(healWidth, uint64(len(lost)), 1+cmp.Or(h.Limit, math.MaxUint32)/healRate)
	errs, begin, running := make([]error, len(lost)), time.Now(), make(chan struct{}, h.width)
	var wg sync.WaitGroup
	for _, i := range rand.Perm(len(lost)) {
		switch {
		case lost[i].Away:
			errs[i] = errAway
		case ctx.Err() != nil || h.Time != 0 && time.Since(begin) > h.Time:
			errs[i] = errNoTime
		default:
			running <- struct{}{}
			wg.Go(func() {
				errs[i] = h.chunk(ctx, &lost[i])
				<-running
			})
		}
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			res.Left = append(res.Left, Unhealed{lost[i], err})
		}
	}
	res.Chunks = len(lost) - len(res.Left)
	return res
}

// chunk takes the first place at which the other site has the file. The others would lead to the same bytes there.
func (h *healer) chunk(ctx context.Context, lost *wire.LostChunk) error {
	for _, p := range lost.Places {
		if !p.Ino.ReadOnly() {
			continue
		}
		if err := h.fetch(ctx, lost.ID, p); !errors.Is(err, errNotThere) {
			return err
		}
	}
	return errNotThere
}

// open opens the file of a place at the other site. One that never arrived there has another size.
func (h *healer) open(ctx context.Context, p wire.LostPlace, size uint64) (*client.File, error) {
	c, there := h.other.Client, inode.Attr{Ino: h.other.Ino.In(h.common[p.Ino.Snap()])}
	for name := range strings.SplitSeq(p.Path, "/") {
		n, err := c.Lookup(ctx, there.Ino, name)
		if err != nil {
			return nil, err
		}
		there = n.Attr
	}
	if there.Kind != inode.File || there.Size != size {
		return nil, errNotThere
	}
	return c.OpenFile(ctx, there.Ino, uint32(os.O_RDONLY))
}

// fetch writes the bytes of a place into a file without a name, whose chunk the master then takes.
func (h *healer) fetch(ctx context.Context, id chunk.ID, p wire.LostPlace) error {
	c, here := h.dir.Client, &wire.AttrReply{}
	if err := client.Do(ctx, c, &wire.GetAttr{Ino: p.Ino}, here); err != nil {
		return err
	}
	from, err := within(ctx, askPatience, func(ctx context.Context) (*client.File, error) { return h.open(ctx, p, here.Attr.Size) })
	if err != nil {
		return err
	}
	defer from.Close()
	ranges, err := within(ctx, askPatience, func(ctx context.Context) ([]wire.Range, error) {
		ranges, _, err := client.DataRanges(ctx, from, p.Index)
		return ranges, err
	})
	if err != nil || len(ranges) == 0 { // a repair by 0.4.0 has left a hole, and the UUID
		return cmp.Or(err, errNotThere)
	}
	donor, to, err := c.Create(ctx, wire.Make{Parent: h.dir.Ino}, uint32(os.O_RDWR))
	if err != nil {
		return err
	}
	defer to.Close()
	begin := int64(p.Index) * chunk.Size
	length := min(int64(here.Attr.Size)-begin, chunk.Size)
	for _, r := range ranges {
		if err := h.copy(ctx, to, from, begin, int64(r.Off), min(int64(r.Off)+int64(r.Len), length)); err != nil {
			return err
		}
	}
	if err := client.SyncAll(ctx, c, []*client.File{to}); err != nil {
		return err
	}
	return h.tool.HealChunk(ctx, wire.HealChunkArgs{Chunk: id, Ino: p.Ino, Index: p.Index, Donor: donor.Attr.Ino, Outside: h.Outside})
}

// copy copies a range of the chunk that begins at an offset of from.
func (h *healer) copy(ctx context.Context, to, from *client.File, begin, off, end int64) error {
	for buf := make([]byte, max(0, min(healPiece, end-off))); off < end; off += healPiece {
		piece := buf[:min(healPiece, end-off)]
		n, err := within(ctx, askPatience, func(ctx context.Context) (int, error) { return from.ReadAt(ctx, piece, begin+off) })
		if err != nil || n < len(piece) {
			return cmp.Or(err, io.ErrUnexpectedEOF)
		}
		if _, err := to.WriteAt(ctx, piece, off, client.WriteFlags{}); err != nil {
			return err
		}
		if h.Limit != 0 {
			sleep(ctx, time.Duration(uint64(n)*h.width*uint64(time.Second)/h.Limit))
		}
	}
	return nil
}

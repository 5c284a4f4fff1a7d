package wire

import (
	"time"

	"github.com/varvefs/varve/codec"
)

// SmallFiles tells the master whether the files that the mount makes next are expected to stay small. It places those on
// the same chunkservers. This is a hint, and holds for SmallFilesFor. Reply: Empty; older versions answer Unsupported.
type SmallFiles struct{ Expected bool }

// SmallFilesFor is how long the master goes by a SmallFiles.
const SmallFilesFor = 2 * time.Second

func (*SmallFiles) Kind() Kind              { return KindSmallFiles }
func (m *SmallFiles) Fields(c *codec.Codec) { c.Bool(&m.Expected) }

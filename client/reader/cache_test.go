package reader

import "testing"

// load makes a block as a reader does, with memory of its own.
func load(t *testing.T, c *cache, f File, index uint64) *block {
	t.Helper()
	b, made := c.get(f, index, blockSize)
	if !made {
		t.Fatalf("block %d is not made", index)
	}
	close(b.ready)
	return b
}

// TestCacheCounts: blocks count as long as they have memory, whoever has dropped them, and
// those in use leave room for no others.
func TestCacheCounts(t *testing.T) {
	c, f := newCache(blockSize), &testFile{}
	c.resize(4*blockSize, 0)
	var used []*block
	for i := range uint64(4) {
		used = append(used, load(t, c, f, i))
	}
	c.forget(f)
	if c.size() != 4*blockSize {
		t.Errorf("dropped blocks that are in use count for %d bytes", c.size())
	}
	if b, _ := c.get(f, 9, blockSize); b != nil {
		t.Error("a block is made where there is no memory")
	}
	c.put(used[0])
	c.put(load(t, c, f, 9))
	c.put(load(t, c, f, 10)) // in the place of the other
	if b, _ := c.get(f, 9, 0); b != nil {
		t.Error("the block that was not used for longest is still there")
	}
	for _, b := range used[1:] {
		c.put(b)
	}
	if c.size() != blockSize {
		t.Errorf("%d bytes where one block is left", c.size())
	}
	c.resize(0, 0)
	if c.size() != 0 || len(c.files) != 0 {
		t.Errorf("%d bytes, %d files are left without any memory", c.size(), len(c.files))
	}
}

// TestReadAheadFollowsMemory: where blocks go before their reader comes, less is read ahead,
// and as much as before when they do not.
func TestReadAheadFollowsMemory(t *testing.T) {
	c, f := newCache(blockSize), &testFile{}
	c.resize(4*blockSize, 16*blockSize)
	s := new(Stream)
	ahead := func(i uint64) {
		c.put(c.makeAhead(f, i, blockSize, s))
	}
	for i := range uint64(30) {
		ahead(i)
	}
	if got := c.window.Load(); got != 2*blockSize {
		t.Errorf("%d bytes are read ahead where none is ever used", got)
	}
	for i := range uint64(30) {
		ahead(100 + i)
		b, _ := c.get(f, 100+i, 0)
		c.put(b)
	}
	if got := c.window.Load(); got != 16*blockSize {
		t.Errorf("%d bytes are read ahead where all are used", got)
	}
}

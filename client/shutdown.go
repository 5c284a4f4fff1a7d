package client

// StopDeferring is for a client whose host or process is about to end. From now on changes of names wait for the
// master, and what is dirty begins to be synced. The caller syncs files when they are closed: see Defers.
func (c *Client) StopDeferring() {
	if c.endsSoon.Swap(true) {
		return
	}
	c.spawn(func() { _ = c.SyncAll(c.ctx, &SyncCursor{}) }) // the files keep their errors
	go c.keepMarks()                                        // the local disk may hang
}

// Defers reports whether a closed file may still have unsynced writes.
func (c *Client) Defers() bool { return !c.endsSoon.Load() }

package segment

import (
	"errors"
	"io/fs"
)

// checkpoint prints the legacy checkpoint of a slot, if there is one. With verify it checks all its
// pages. A damaged checkpoint is a damage like others: the store does without.
func (p *inspector) checkpoint(src *origin, slot int) error {
	f, err := src.Open(legacyName(slot))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	v := checkpointView{Slot: slot}
	c, err := readLegacyHeader(f, p.super.id.Disk)
	if err == errBlank {
		return nil // made, and not yet completed for the first time
	}
	if err == nil {
		v.Generation, v.LSN, v.Completed, v.Bytes, v.Pages, v.Segments = c.generation, c.lsn, c.at, c.bytes, c.pages, c.segments
		for _, m := range c.durable {
			v.Durable = append(v.Durable, m.seq)
		}
		if p.verify {
			err = newPageReader(f, &c, blockSize).each(func(uint8, []byte) error { return nil })
		}
	}
	if err != nil {
		v.Damage = err.Error()
		p.damages++
	}
	if p.json {
		p.object(v)
		return nil
	}
	p.printf("checkpoint %d: generation %d lsn %d completed at %d, %d pages of %d bytes, %d segments, durable %d\n", slot, v.Generation, v.LSN,
		v.Completed, v.Pages, v.Bytes, v.Segments, v.Durable)
	if v.Damage != "" {
		p.printf("  DAMAGED: %s\n", v.Damage)
	}
	return nil
}

// directory prints the last checkpoint, if there is one. With verify it checks all pages of the directory; Check reads
// the maps.
func (p *inspector) directory(src *origin) error {
	of := &p.super.root
	if of.generation == 0 {
		return nil
	}
	v := directoryView{File: directoryName(of.generation), LSN: of.lsn, Completed: of.at, Bytes: of.bytes, Pages: of.pages,
		Segments: of.segments, Changed: append([]uint32{}, of.changed...)}
	for _, m := range of.durable {
		v.Durable = append(v.Durable, m.seq)
	}
	f, err := src.Open(v.File)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // it has made room
	} else if err != nil {
		return err
	}
	if p.verify {
		var n directoryCount
		if err := readDirectory(newPageReader(f, &of.checkpoint, 0), of, p.super.segment, &n); err != nil {
			v.Damage = err.Error()
			p.damages++
		}
		v.Checkpoints, v.Records = n.checkpoints, n.segments+n.chunks
	}
	if p.json {
		p.object(v)
		return f.Close()
	}
	p.printf("%s: checkpoint of lsn %d completed at %d, %d pages of %d bytes, %d segments, durable %d, changed since %d\n", v.File, v.LSN,
		v.Completed, v.Pages, v.Bytes, v.Segments, v.Durable, v.Changed)
	if v.Damage != "" {
		p.printf("  DAMAGED: %s\n", v.Damage)
	} else if p.verify {
		p.printf("  %d records of %d checkpoints\n", v.Records, v.Checkpoints)
	}
	return f.Close()
}

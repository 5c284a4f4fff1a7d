package sim_test

import (
	"testing"

	"github.com/varvefs/varve/engine"
	"github.com/varvefs/varve/engine/sim"
)

func TestDigestIsEqualExactlyForEqualContents(t *testing.T) {
	const size = 2 * engine.Align
	d := sim.New(sim.Config{Grain: 2048})
	f := create(t, d, size)
	contents, digests := map[uint64]string{}, map[string]uint64{}
	for _, tag := range []byte{'a', 0, 'b', 'a'} {
		must(t, engine.Do(f, engine.Write, aligned(tag, 2), 0))
		for e := new(sim.Every); e.Next(); {
			c := d.CrashClone(e)
			digest, text := c.Digest(), string(c.Peek("f", 0, size))
			if other, ok := contents[digest]; ok && other != text {
				t.Fatalf("different contents have the digest %x", digest)
			}
			if other, ok := digests[text]; ok && other != digest {
				t.Fatalf("the same contents have the digests %x and %x", other, digest)
			}
			contents[digest], digests[text] = text, digest
		}
		must(t, engine.Do(f, engine.Sync, nil, 0))
	}
	before := d.Digest()
	if _, err := d.Create("empty", size); err != nil || d.Digest() == before {
		t.Errorf("a new file leaves the digest as it was: %v", err)
	}
}

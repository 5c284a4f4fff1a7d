package wire

import (
	"encoding/binary"
	"slices"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/status"
)

// Binding is what the token of a mount with a credential says beside its Token. Such a token has version 2, and needs
// the feature Credentials. Between the fields of the Token and the HMAC it has: 32 bytes of the key, u32 generation,
// u64 root, u64 serial, u32 offset and u32 length of the cut, u8 flags (1 encrypt, 2 create, 4 strict), the Targets.
type Binding struct {
	Key        auth.PublicKey // that the connection must have proven
	Generation uint32         // of the credential's rule; see Revocation
	Root       inode.Ino      // of that rule; see VoidTokens
	Serial     uint64         // counts the bound tokens of an epoch
	Cut        Range          // bytes that a truncation has cut off, and that it does not read
	Encrypt    bool           // the connection must be encrypted

	// For a writer, as in its ChunkLoc.
	Create, Strict bool
	Targets        Targets
}

const (
	boundVersion = 2
	boundKeyEnd  = tokenBody + len(auth.PublicKey{})
	boundHead    = boundKeyEnd + 4 + 8 + 8 + 4 + 4 + 1
	// maxToken leaves room for all replicas and disks that a ChunkLoc can have. Releases take 64 bytes.
	maxToken = boundHead + 1 + maxReplicas*(targetHead+maxText) + 8*maxItems + tokenSize - tokenBody
)

const (
	flagEncrypt = 1 << iota
	flagCreate
	flagStrict
)

// IsBound reports whether an encoded token claims to have a Binding.
func IsBound(token []byte) bool { return len(token) > 0 && token[0] == boundVersion }

// IsBoundTo reports whether an encoded token claims to be for a key.
func IsBoundTo(token []byte, key auth.PublicKey) bool {
	return IsBound(token) && len(token) >= boundHead && auth.PublicKey(token[tokenBody:]) == key
}

// SignBound encodes a token with its binding, and signs both.
func (s *Signer) SignBound(t *Token, to *Binding) []byte {
	b := t.encode(boundVersion, boundHead+len(to.Targets))
	b = binary.LittleEndian.AppendUint32(append(b, to.Key[:]...), to.Generation)
	b = binary.LittleEndian.AppendUint64(b, uint64(to.Root))
	b = binary.LittleEndian.AppendUint64(b, to.Serial)
	b = binary.LittleEndian.AppendUint32(b, to.Cut.Off)
	b = binary.LittleEndian.AppendUint32(b, to.Cut.Len)
	b = append(b, flagIf(to.Encrypt, flagEncrypt)|flagIf(to.Create, flagCreate)|flagIf(to.Strict, flagStrict))
	return s.seal(append(b, to.Targets...))
}

func flagIf(set bool, flag byte) byte {
	if set {
		return flag
	}
	return 0
}

// OpenBound is Open for a token of SignBound. The Targets refer to b.
func (s *Signer) OpenBound(b []byte) (Token, Binding, error) {
	end := len(b) - (tokenSize - tokenBody)
	if end < boundHead || !IsBound(b) {
		return Token{}, Binding{}, status.BadToken
	}
	if !s.verify(b[:end], b[end:]) {
		return Token{}, Binding{}, status.BadToken
	}
	flags, fields := b[boundHead-1], b[boundKeyEnd:]
	return decodeToken(b), Binding{
		Key: auth.PublicKey(b[tokenBody:]), Generation: binary.LittleEndian.Uint32(fields),
		Root: inode.Ino(binary.LittleEndian.Uint64(fields[4:])), Serial: binary.LittleEndian.Uint64(fields[12:]),
		Cut:     Range{Off: binary.LittleEndian.Uint32(fields[20:]), Len: binary.LittleEndian.Uint32(fields[24:])},
		Encrypt: flags&flagEncrypt != 0, Create: flags&flagCreate != 0, Strict: flags&flagStrict != 0,
		Targets: b[boundHead:end:end],
	}, nil
}

// Targets are the replicas and disks of a lease, in a form that is searched without decoding it: u8 count; for each
// replica u64 server, u16 length, address; u64 for each disk. It is empty for a reader.
type Targets []byte

const targetHead = 8 + 2

// TargetsOf encodes those of a location.
func TargetsOf(loc *ChunkLoc) Targets {
	t := Targets{byte(len(loc.Replicas))}
	for _, r := range loc.Replicas {
		t = binary.LittleEndian.AppendUint64(t, uint64(r.Server))
		t = append(binary.LittleEndian.AppendUint16(t, uint16(len(r.Addr))), r.Addr...)
	}
	for _, disk := range loc.Disks {
		t = binary.LittleEndian.AppendUint64(t, disk)
	}
	return t
}

// Len is the number of replicas.
func (t Targets) Len() (n int) {
	t.scan(func(chunk.Server, []byte) { n++ })
	return n
}

// Addr returns the address of a chunkserver; false: it is none of the replicas.
func (t Targets) Addr(of chunk.Server) (addr []byte, ok bool) {
	t.scan(func(server chunk.Server, at []byte) {
		if server == of {
			addr, ok = at, true
		}
	})
	return addr, ok
}

// Replicas decodes the replicas.
func (t Targets) Replicas() (list []Replica) {
	t.scan(func(server chunk.Server, addr []byte) {
		list = append(list, Replica{Server: server, Addr: string(addr)})
	})
	return list
}

// AppendDisks appends the disks to a list.
func (t Targets) AppendDisks(list []uint64) []uint64 {
	for disk := range slices.Chunk(t.scan(func(chunk.Server, []byte) {}), 8) {
		list = append(list, binary.LittleEndian.Uint64(disk))
	}
	return list
}

// scan visits the replicas and returns what follows them. A master has signed t, so it is well-formed.
func (t Targets) scan(visit func(server chunk.Server, addr []byte)) []byte {
	if len(t) == 0 {
		return nil
	}
	rest := t[1:]
	for range t[0] {
		end := targetHead + int(binary.LittleEndian.Uint16(rest[8:]))
		visit(chunk.Server(binary.LittleEndian.Uint64(rest)), rest[targetHead:end])
		rest = rest[end:]
	}
	return rest
}

// SignedSync is the Sync of a mount with a credential: it shows a writer's token for each chunk. The connection's own
// writes would not do as the proof, since those of a chain arrive on another one. It needs the feature Credentials.
type SignedSync struct{ Chunks []SignedChunk }

// SignedChunk is a chunk with a token for it.
type SignedChunk struct {
	Chunk chunk.ID
	Token []byte
}

// Kind implements Message.
func (*SignedSync) Kind() Kind { return KindSignedSync }

// Fields implements Message.
func (m *SignedSync) Fields(c *codec.Codec) {
	codec.List(c, &m.Chunks, maxItems, 8+4, func(c *codec.Codec, k *SignedChunk) {
		codec.Uint(c, &k.Chunk)
		c.Bytes(&k.Token, maxToken)
	})
}

// Revocation voids the tokens of a key that have a generation below Floor.
type Revocation struct {
	Key   auth.PublicKey
	Floor uint32
}

// AllGenerations is the Floor of a key that is locked out.
const AllGenerations = 1<<32 - 1

// MaxRevocations bounds Revocations.List.
const MaxRevocations = maxItems

// Revocations is the leader's whole list, and replaces the last one. A chunkserver serves no credential before it has
// got one. It needs the feature Credentials. Reply: Empty, when it is in force.
type Revocations struct {
	Epoch uint64
	List  []Revocation
	// Limited are the keys with limits for reads or writes. With the feature Release5.
	Limited []LimitedKey
}

// Kind implements Message.
func (*Revocations) Kind() Kind { return KindRevocations }

// Fields implements Message.
func (m *Revocations) Fields(c *codec.Codec) {
	c.U64(&m.Epoch)
	codec.List(c, &m.List, MaxRevocations, len(auth.PublicKey{})+4, func(c *codec.Codec, r *Revocation) {
		r.Key.Fields(c)
		c.U32(&r.Floor)
	})
	if has(c, Release5) {
		codec.List(c, &m.Limited, MaxRevocations, len(auth.PublicKey{})+24, func(c *codec.Codec, k *LimitedKey) {
			k.Key.Fields(c)
			k.Rates.Fields(c)
		})
	}
}

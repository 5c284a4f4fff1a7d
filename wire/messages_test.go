package wire

import (
	"math/rand/v2"
	"reflect"
	"sync/atomic"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
)

// messages has one value of each message, in the order of their kinds. A new
// kind without an entry here fails TestEveryKind.
func messages() []Message {
	return []Message{
		&Hello{}, &Challenge{}, &Proof{}, &Welcome{}, &Introduction{}, &TLSOnly{}, &KeyNews{},
		&SessionOpen{}, &SessionReply{}, &SessionClose{}, &Ping{}, &Lookup{}, &EntryReply{}, &GetAttr{}, &AttrReply{},
		&SetAttr{}, &Make{}, &Remove{}, &RemoveReply{}, &Rename{}, &RenameReply{}, &Link{}, &Readlink{}, &BytesReply{},
		&ReadDir{}, &ReadDirReply{}, &GetXattr{}, &SetXattr{}, &RemoveXattr{}, &ListXattr{}, &Acquire{}, &Release{},
		&Reserve{}, &ReserveReply{},
		&Lease{}, &LeaseReply{}, &LeaseFail{}, &Commit{}, &CommitReply{}, &Layout{}, &LayoutReply{}, &Lock{}, &LockReply{},
		&LockCancel{}, &StatFS{}, &StatFSReply{}, &Admin{}, &AdminReply{}, &Empty{}, &Recall{}, &RecallReply{}, &Who{}, &WhoReply{}, &PingReply{}, &Clock{}, &WasRead{}, &KnowsNotes{}, &Knows{}, &Borrow{}, &BorrowReply{}, &StatDir{}, &StatDirReply{}, &Activity{}, &ActivityReply{}, &MakeRoom{},
		&Faults{}, &FaultsReply{},
		&NextChunk{}, &NextChunkReply{},
		&HasRoom{}, &SmallFiles{}, &RuleChange{}, &Enrol{}, &NewParts{}, &PartsReply{}, &SealStripe{}, &Hide{},
		&VerifyStripe{}, &LocateChunks{}, &Located{}, &ListDelta{}, &DeltaPage{}, &Receive{}, &Received{},
		&Glimpse{}, &GlimpseReply{}, &ReadTail{}, &TailReply{}, &Hold{}, &PeekNote{},
		&AcquireChunk{}, &ChunkReply{}, &RecallChunk{}, &ListCached{}, &CachedPage{}, &Shed{},
		&Addresses{}, &AddressesReply{}, &FirstChunks{}, &Revalidate{}, &RevalidateReply{},
		&Register{}, &RegisterReply{}, &Report{}, &Beat{}, &Trouble{}, &Delete{}, &SetVersion{}, &Replicate{}, &Digest{}, &DigestReply{}, &Lead{}, &ReadNote{}, &NoteReply{}, &OldNotes{}, &OldNotesReply{}, &Clone{}, &DiskLoad{},
		&BeatReply{}, &AskOrigins{}, &OriginsReply{}, &Audit{}, &AuditReply{},
		&FindWhole{}, &WholeReply{}, &DiscardLogs{},
		&ReplicateMany{}, &ReplicateManyReply{}, &MoveCopies{}, &DrainDisks{}, &Revocations{}, &Charge{}, &ChargeReply{}, &Exempt{}, &Throttle{}, &VoidTokens{},
		&Trim{}, &TrimMany{}, &FindKin{}, &KinReply{}, &Common{}, &CommonReply{}, &Recode{}, &RecodeReply{}, &Measure{}, &MeasureReply{},
		&Write{}, &WriteReply{}, &Sync{}, &Read{}, &ReadReply{}, &Map{}, &MapReply{}, &Places{}, &PlacesReply{}, &Lend{}, &LendReply{}, &ReserveSpace{}, &NotedWrite{},
		&Probe{}, &ProbeReply{}, &SlowDisk{}, &DiskOf{}, &DiskOfReply{}, &SignedSync{}, &ReadChanges{}, &Changes{},
		&Raft{}, &VoterBeat{}, &ImageAsk{}, &ImageOffer{}, &ImageRead{}, &VoterTrouble{},
		&Tool{}, &ToolMore{}, &ToolReply{},
		&Detail{}, // shares KindEmpty: the body of an error
	}
}

// blank makes a new empty message of the same type.
func blank(m Message) Message {
	return reflect.New(reflect.TypeOf(m).Elem()).Interface().(Message)
}

// filler sets every field of a message, reached by reflection, so that a field
// that Fields forgets is noticed. next gives the numbers.
type filler struct {
	next func() uint64
	list int // elements of a list
}

// fill fills those fields of v that are not zero in mask, a value of the same type.
func (f filler) fill(v, mask reflect.Value) {
	if mask.IsZero() {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		f.fill(v.Elem(), mask.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Type != reflect.TypeFor[inode.Extra]() {
				f.fill(v.Field(i), mask.Field(i))
			}
		}
		if a, ok := v.Addr().Interface().(*inode.Attr); ok { // they share a number on the wire
			a.Extra, a.Mode = inode.Extra(a.Mode>>extraShift), a.Mode&(1<<extraShift-1)
		}
	case reflect.Array:
		for i := range v.Len() {
			f.fill(v.Index(i), mask.Index(0))
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), f.list, f.list))
		for i := range v.Len() {
			f.fill(v.Index(i), mask.Index(0))
		}
	case reflect.String:
		b := make([]byte, f.list+3)
		for i := range b {
			b[i] = 'a' + byte(f.next()%26)
		}
		v.SetString(string(b))
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int64:
		v.SetInt(int64(f.next()))
	default:
		v.SetUint(f.next() & (1<<v.Type().Bits() - 1))
	}
}

// ones sets every field of v.
func ones(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		ones(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Type().Field(i).Name != "Mirror" { // a rule cannot have both that and Admin
				ones(v.Field(i))
			}
		}
		if r, ok := v.Addr().Interface().(*auth.Rule); ok {
			r.Mirror = false // it would hide Admin
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fallthrough
	case reflect.Array:
		ones(v.Index(0))
	case reflect.String:
		v.SetString("1")
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Int64:
		v.SetInt(1)
	default:
		v.SetUint(1)
	}
}

// fieldsOf is a mask of the fields that a message has under some features: those that survive encoding. Under
// Supported it has all fields, so that one that Fields forgets is noticed.
func fieldsOf(m Message, f Features) reflect.Value {
	all, mask := blank(m), blank(m)
	if ones(reflect.ValueOf(all)); f == Supported {
		return reflect.ValueOf(all)
	}
	if err := f.decode(f.encode(all), mask); err != nil {
		panic(err)
	}
	return reflect.ValueOf(mask)
}

func (f Features) encode(m Message) []byte {
	b, _ := codec.AppendWith(nil, m, uint64(f))
	return b
}

func (f Features) decode(b []byte, m Message) error { return codec.DecodeWith(b, m, uint64(f)) }

// forms are the features that the tests try: those of each release, and of this version.
var forms = []Features{0, Legacy, Supported}

// counted makes a message whose fields under some features are 1, 2, 3, ...: the same bytes in every run.
func counted(m Message, f Features) Message {
	var n atomic.Uint64
	m = blank(m)
	filler{next: func() uint64 { return n.Add(1) }, list: 2}.fill(reflect.ValueOf(m), fieldsOf(m, f))
	return m
}

// random is counted with numbers from a seed.
func random(m Message, f Features, rng *rand.Rand) Message {
	m = blank(m)
	filler{next: rng.Uint64, list: 1 + rng.IntN(5)}.fill(reflect.ValueOf(m), fieldsOf(m, f))
	return m
}

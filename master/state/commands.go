package state

import (
	"fmt"
	"slices"
	"sort"

	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/status"
)

// A tool's command takes any number of entries, and its mount sends it again until it is answered. So each of these
// entries has a Checkpoint, and the state keeps the last one with the entry's result. The next leader goes on from there.

// Checkpoint is how far a command is with an entry. It needs the feature Release6.
type Checkpoint struct {
	Session   uint64
	Seq, Done uint64 // as in Entry
	Key       uint64 // the same for all requests of a command that is answered in parts
	Stage     Stage
	Progress  string // only the leader reads it
}

// Stage says what follows a Checkpoint.
type Stage uint8

// The stages. They are on disk.
const (
	StageRunning Stage = iota
	StageDecided       // from now on the same request would do something else
	StagePaused        // the request is answered, and another one with its Key goes on
)

// MaxProgress bounds Checkpoint.Progress.
const MaxProgress = 512 << 10

// Limits of what is kept for one session. Beyond them the command that has rested longest is forgotten.
const (
	maxCommands     = 1024
	maxCommandBytes = 4 << 20
)

func (k *Checkpoint) fields(c *codec.Codec) {
	for _, v := range []*uint64{&k.Session, &k.Seq, &k.Done, &k.Key} {
		c.U64(v)
	}
	c.U8((*uint8)(&k.Stage))
	c.Str(&k.Progress, MaxProgress)
}

func (k *Checkpoint) String() string {
	return fmt.Sprintf("CHECKPOINT(%d,%d,%s)", k.Session, k.Seq, flags("dp", k.Stage == StageDecided, k.Stage == StagePaused))
}

// Command is what is kept of a request.
type Command struct {
	Checkpoint
	Succeeded uint64        // how many of its entries have
	Counted   uint64        // the sum of their Result.Count
	Filled    RestoreCounts // if the last one has restored a directory

	last      reply
	names     []NamePlace
	forgotten uint64 // the highest Seq of the session that was forgotten before it was answered
}

// Result is that of the last entry: the codes, Ino, Count and Names.
func (k *Command) Result() Result {
	r := k.last.result()
	r.Names = k.names
	return r
}

func commandFields(p **Command, c *codec.Codec) {
	k := new(Command)
	if *p != nil {
		*k = **p // the state still reads it, and encoding may write
		k.names, k.last.codes = slices.Clone(k.names), slices.Clone(k.last.codes)
	}
	*p = k
	k.fields(c)
	for _, v := range []*uint64{&k.Succeeded, &k.Counted, &k.Filled.Inodes, &k.Filled.Bytes, &k.Filled.Left, &k.Filled.Partial, &k.forgotten} {
		c.U64(v)
	}
	k.last.fields(c)
	codec.List(c, &k.names, MaxPurged, 9, func(c *codec.Codec, n *NamePlace) {
		codec.Uint(c, &n.Dir)
		c.Str(&n.Name, maxName)
	})
}

// commandList is ordered by session, and then by last entry. Its elements are replaced, and never changed.
type commandList []*Command

// of returns the commands of a session, and where they begin.
func (l commandList) of(session uint64) (own commandList, at int) {
	at = sort.Search(len(l), func(i int) bool { return l[i].Session >= session })
	return l[at:sort.Search(len(l), func(i int) bool { return l[i].Session > session })], at
}

// drop removes some commands of a session. It calls gone from the oldest to the newest.
func (l *commandList) drop(session uint64, gone func(*Command) bool) {
	if own, at := l.of(session); len(own) > 0 {
		*l = slices.Delete(*l, at+len(slices.DeleteFunc(own, gone)), at+len(own))
	}
}

// answered drops the commands whose answers a session has got.
func (l *commandList) answered(session, done uint64) {
	l.drop(session, func(k *Command) bool { return max(k.Seq, k.forgotten) <= done && k.Stage != StagePaused })
}

// record keeps the checkpoint of an entry that was applied.
func (l *commandList) record(at *Checkpoint, r *Result) {
	next := &Command{Checkpoint: *at, names: r.Names, last: reply{ino: r.Ino, codes: r.Codes, count: r.Count, code: r.Code}}
	if r.Code == status.OK {
		next.Succeeded, next.Counted = 1, uint64(r.Count)
	}
	l.answered(at.Session, at.Done)
	count, bytes := 1, len(at.Progress)
	l.drop(at.Session, func(k *Command) bool {
		if next.forgotten = max(next.forgotten, k.forgotten); k.Seq == at.Seq {
			next.Succeeded, next.Counted = next.Succeeded+k.Succeeded, next.Counted+k.Counted
		} else if !k.pauses(at.Key) {
			count, bytes = count+1, bytes+len(k.Progress)
			return false
		}
		return true
	})
	l.drop(at.Session, func(k *Command) bool {
		if count <= maxCommands && bytes <= maxCommandBytes {
			return false
		}
		count, bytes, next.forgotten = count-1, bytes-len(k.Progress), max(next.forgotten, k.Seq)
		return true
	})
	own, first := l.of(at.Session)
	*l = slices.Insert(*l, first+len(own), next)
}

func (k *Command) pauses(key uint64) bool { return k.Stage == StagePaused && k.Key == key }

// keepFilled saves the counts of a restored directory before the next one takes their place.
func (l commandList) keepFilled(job *restoreRec) {
	for i, k := range l {
		if job.top != 0 && k.last.ino == job.top {
			l[i] = new(*k)
			l[i].Filled = job.RestoreCounts
		}
	}
}

// Commands is the part of a State that knows how far the commands of one session are.
type Commands struct {
	s   *State
	own commandList
}

// CommandsOf returns that part. It is good until the next entry.
func CommandsOf(s *State, session uint64) Commands {
	own, _ := s.commands.of(session)
	return Commands{s, own}
}

// Get finds a request that has logged an entry.
func (t Commands) Get(seq uint64) (Command, bool) {
	return t.find(func(k *Command) bool { return k.Seq == seq })
}

// Paused finds the request that one with a key continues.
func (t Commands) Paused(key uint64) (Command, bool) {
	return t.find(func(k *Command) bool { return k.pauses(key) })
}

// Forgotten reports whether a request that Get does not find may have logged entries all the same.
func (t Commands) Forgotten(seq uint64) bool {
	return slices.ContainsFunc(t.own, func(k *Command) bool { return seq <= k.forgotten })
}

func (t Commands) find(is func(*Command) bool) (Command, bool) {
	i := slices.IndexFunc(t.own, is)
	if i < 0 {
		return Command{}, false
	}
	k := *t.own[i]
	if trash := t.s.Trash(); trash.Upgraded() && trash.root().restore.top == k.last.ino {
		k.Filled = trash.Filled()
	}
	return k, true
}

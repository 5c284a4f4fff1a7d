// Package attrs implements 'varve goal', 'varve trashtime' and 'varve flags': attributes that are read, set and copied
// for one file or a whole tree. Package moosefs offers the same values under the names of MooseFS.
package attrs

import (
	"context"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/varvefs/varve/admin"
	"github.com/varvefs/varve/cmd/varve/internal/moment"
	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// Value is what a user sets of many files at once: a number.
type Value struct {
	Noun  string
	Text  func(value uint32) string
	Parse func(text string) (wire.TreeArgs, error)
	Args  func(value uint32) wire.TreeArgs
	Get   func(ctx context.Context, t *admin.Target, recursive bool, progress func(seen uint64)) (*wire.GoalReply, error)

	ofClass bool // a storage class decides the value
}

// Goal is the number of copies.
var Goal = Value{
	Noun:  "goal",
	Text:  Number,
	Parse: GoalArgs,
	Args:  SetGoal,
	Get: func(ctx context.Context, t *admin.Target, recursive bool, _ func(uint64)) (*wire.GoalReply, error) {
		return t.GetGoal(ctx, recursive)
	},
	ofClass: true,
}

// TrashTime is how long removed files are kept, in seconds.
var TrashTime = Value{
	Noun: "trash time",
	Text: shortTime,
	Parse: func(text string) (wire.TreeArgs, error) {
		span, _ := cutCondition(text)
		moment.NoteMinutes(span)
		return TrashArgs(text, time.Second)
	},
	Args: setTrash,
	Get: func(ctx context.Context, t *admin.Target, recursive bool, progress func(uint64)) (*wire.GoalReply, error) {
		return CountListable(ctx, t, wire.CountTrash, recursive, progress)
	},
}

// CountListable is t.Count, and warns if the counts lack what is in directories that the user may not list.
func CountListable(ctx context.Context, t *admin.Target, of string, recursive bool, progress func(uint64)) (*wire.GoalReply, error) {
	r, err := t.Count(ctx, of, recursive, progress)
	if err == nil {
		WarnUnlisted(r)
	}
	return r, err
}

// WarnUnlisted says on standard error that counts lack what is in directories that the user may not list, if they do.
func WarnUnlisted(r *wire.GoalReply) {
	if r.Denied > 0 {
		fmt.Fprintf(os.Stderr, "not counted: what is in %d directories that you may not list\n", r.Denied)
	}
}

// SetGoal is the change that sets a goal.
func SetGoal(value uint32) wire.TreeArgs {
	return wire.TreeArgs{GoalArgs: wire.GoalArgs{Goal: uint8(value)}}
}

func setTrash(value uint32) wire.TreeArgs { return wire.TreeArgs{Trash: &value} }

// Number writes a value in decimal.
func Number(value uint32) string { return strconv.FormatUint(uint64(value), 10) }

// Ask asks for the value of one inode or, recursive, for how many of a tree have which.
func (v *Value) Ask(ctx context.Context, t *admin.Target, recursive bool) (*wire.GoalReply, error) {
	var seen atomic.Uint64
	defer output.Progress("waiting for an answer", func() (uint64, uint64) { return seen.Load(), 0 })()
	return v.Get(ctx, t, recursive, seen.Store)
}

// condition says which inodes a new value is for, by the one that they have.
type condition byte

const (
	always condition = 0
	raise  condition = '+' // those that have less
	lower  condition = '-' // those that have more
)

// cutCondition takes a '+' or '-' off the end of a value.
func cutCondition(text string) (string, condition) {
	text = strings.TrimSpace(text)
	for _, c := range []condition{raise, lower} {
		if rest, ok := strings.CutSuffix(text, string(c)); ok {
			return strings.TrimSpace(rest), c
		}
	}
	return text, always
}

// bound adds the condition to what is set to value.
func (c condition) bound(args *wire.TreeArgs, value uint32) {
	least, most := uint32(0), uint32(math.MaxUint32)
	switch {
	case c == always:
		return
	case c == raise && value == 0 || c == lower && value == math.MaxUint32:
		least, most = 1, 0 // none
	case c == raise:
		most = value - 1
	case c == lower:
		least = value + 1
	}
	args.Least, args.Most = &least, &most
}

// GoalArgs reads a goal, with the '+' or '-' that may be behind it.
func GoalArgs(text string) (wire.TreeArgs, error) {
	value, when := cutCondition(text)
	goal, err := ParseGoal(value)
	if err != nil {
		return wire.TreeArgs{}, err
	}
	args := SetGoal(uint32(goal))
	when.bound(&args, uint32(goal))
	return args, nil
}

// ParseGoal reads a number of copies.
func ParseGoal(text string) (uint8, error) {
	goal, err := strconv.ParseUint(text, 10, 8)
	if err != nil || goal < inode.GoalMin || goal > inode.GoalMax {
		return 0, fmt.Errorf("goal %q: want %d to %d, that many copies; 3+ raises what has fewer, 3- lowers what has more", text, inode.GoalMin, inode.GoalMax)
	}
	return uint8(goal), nil
}

// TrashArgs reads a trash time, with the '+' or '-' that may be behind it. A number alone is in units.
func TrashArgs(text string, unit time.Duration) (wire.TreeArgs, error) {
	value, when := cutCondition(text)
	seconds, err := parseTrashTime(value, unit)
	if err != nil {
		return wire.TreeArgs{}, err
	}
	args := setTrash(seconds)
	when.bound(&args, seconds)
	return args, nil
}

func parseTrashTime(text string, unit time.Duration) (uint32, error) {
	var d time.Duration
	if n, err := strconv.ParseFloat(text, 64); err == nil && n >= 0 {
		d = time.Duration(min(n*float64(unit), math.MaxInt64/2))
	} else {
		parsed, err := conf.ParseDuration(text)
		if err != nil {
			return 0, fmt.Errorf("trash time: %w; 2d+ raises what has less, 2d- lowers what has more", err)
		}
		d = time.Duration(parsed)
	}
	seconds := math.Ceil(d.Seconds())
	if seconds > math.MaxUint32 {
		return 0, fmt.Errorf("trash time %q: the longest is %d days", text, math.MaxUint32/86400)
	}
	return uint32(seconds), nil
}

// shortTime writes seconds as 1w2d, 36h, 90s: exactly, and such that it can be read again.
func shortTime(seconds uint32) string {
	if seconds == 0 {
		return "0"
	}
	text := ""
	for _, u := range []struct {
		size uint32
		name string
	}{{7 * 86400, "w"}, {86400, "d"}, {3600, "h"}, {60, "m"}, {1, "s"}} {
		if n := seconds / u.size; n > 0 {
			text += strconv.FormatUint(uint64(n), 10) + u.name
			seconds %= u.size
		}
	}
	return text
}

// ValueCount is how many inodes have a value.
type ValueCount struct {
	Value uint32
	Count uint64
}

// ByValue sorts the counts of a reply.
func ByValue(counts map[string]uint64) []ValueCount {
	var list []ValueCount
	for text, n := range counts {
		if v, err := strconv.ParseUint(text, 10, 32); err == nil && n > 0 {
			list = append(list, ValueCount{uint32(v), n})
		}
	}
	slices.SortFunc(list, func(a, b ValueCount) int { return int(a.Value) - int(b.Value) })
	return list
}

// OneValue is the value of the only inode of a reply.
func OneValue(r *wire.GoalReply) (uint32, error) {
	list := append(ByValue(r.Files), ByValue(r.Dirs)...)
	if len(list) != 1 {
		return 0, fmt.Errorf("the master has counted %d values of one file", len(list))
	}
	return list[0].Value, nil
}

package search

import (
	"cmp"
	"errors"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/varvefs/varve/cmd/varve/internal/accounts"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/wire"
)

// kinds has the letters of -type.
var kinds = map[string]inode.Kind{
	"f": inode.File, "d": inode.Dir, "l": inode.Symlink, "p": inode.FIFO, "s": inode.Socket,
	"b": inode.BlockDev, "c": inode.CharDev,
}

// test is a flag that adds to the arguments of a search.
type test struct {
	value string // its name in the help
	set   func(string) error
	once  bool // a second one would replace the first, where find(1) requires both
	given bool
}

func (t *test) Type() string   { return t.value }
func (t *test) String() string { return "" }

func (t *test) Set(text string) error {
	switch {
	case text == "": // as an unset variable of a script leaves it
		return errors.New("it is empty")
	case strings.HasPrefix(text, "--"):
		return errors.New("its value is missing")
	case t.once && t.given:
		return errors.New("give it only once")
	}
	t.given = true
	return t.set(text)
}

// addTests adds the flags that say what a job searches for. Ages count from now.
func (j *job) addTests(flags *pflag.FlagSet, now time.Time) {
	args := &j.args
	args.UTF8 = inUTF8()
	many := func(name, value, help string, set func(string) error) {
		flags.Var(&test{value: value, set: set}, name, help)
	}
	once := func(name, value, help string, set func(string) error) {
		flags.Var(&test{value: value, set: set, once: true}, name, help)
	}
	many("name", "PATTERN", "the name matches this pattern of the shell, as in '*.log'", addPattern(&args.Names))
	many("iname", "PATTERN", "the same, whatever the case", addPattern(&args.INames))
	once("type", "LETTERS", "f (file), d (directory), l (symbolic link), p, s, b or c; several with commas", setKinds(&args.Kinds))
	many("size", "N", "the size, rounded up, is N units, more (+N) or less (-N); c, k, M or G follows, else the unit is 512 bytes",
		func(text string) error {
			s, err := sizeSpan(text)
			narrow(&args.Size, s)
			return err
		})
	for _, t := range []struct {
		letter, verb string
		span         **wire.Span
	}{{"m", "modified", &args.Mtime}, {"a", "read", &args.Atime}, {"c", "changed in any way", &args.Ctime}} {
		age := func(unit time.Duration) func(string) error {
			return func(text string) error {
				s, err := ageSpan(text, unit, now)
				narrow(t.span, s)
				args.Now, j.older = now.UnixNano(), j.older || text[0] == '+'
				return err
			}
		}
		many(t.letter+"time", "N", "last "+t.verb+" N whole days ago, more (+N) or less (-N)", age(day))
		many(t.letter+"min", "N", "the same in minutes", age(time.Minute))
	}
	once("user", "USER", "this user owns it, by name or number", setID(&args.Uid, accounts.Users.ID))
	once("group", "GROUP", "it has this group", setID(&args.Gid, accounts.Groups.ID))
	once("class", "CLASS", "it has this storage class, or goal", func(text string) error { args.Class = text; return nil })
	once("mindepth", "N", "only what is at least so many levels below DIR", setDepth(&args.MinDepth))
	once("maxdepth", "N", "only what is at most so many levels below DIR", func(text string) error {
		args.MaxDepth = new(int)
		return setDepth(args.MaxDepth)(text)
	})
	many("exclude", "PATTERN", "pass over these names, and all below them", addPattern(&args.Exclude))
	flags.BoolVar(&j.xdev, "xdev", false, "pass over what is mounted below DIR without an error")
	j.addPermanent(flags)
}

func (j *job) addPermanent(flags *pflag.FlagSet) {
	flags.BoolVar(&j.args.Permanent, "allow-permanent", false, "also remove what has a trash time of 0, and cannot be restored")
}

// inUTF8 reports whether the locale has patterns match characters.
func inUTF8() bool {
	locale := strings.ToLower(cmp.Or(os.Getenv("LC_ALL"), os.Getenv("LC_CTYPE"), os.Getenv("LANG")))
	return strings.Contains(locale, "utf-8") || strings.Contains(locale, "utf8")
}

func addPattern(list *[]string) func(string) error {
	return func(text string) error {
		if strings.Contains(text, "/") {
			return errors.New("a pattern is for one name, and so has no slash")
		}
		*list = append(*list, text)
		return nil
	}
}

func setKinds(list *[]inode.Kind) func(string) error {
	return func(text string) error {
		for letter := range strings.SplitSeq(text, ",") {
			kind, ok := kinds[letter]
			if !ok {
				return errors.New("write f, d, l, p, s, b or c, or several with commas")
			}
			*list = append(*list, kind)
		}
		return nil
	}
}

func setID(to **uint32, find func(string) (uint32, error)) func(string) error {
	return func(text string) error {
		id, err := find(text)
		*to = &id
		return err
	}
}

func setDepth(to *int) func(string) error {
	return func(text string) error {
		n, err := strconv.ParseUint(text, 10, 31)
		if *to = int(n); err != nil {
			return errors.New("write a number of levels; 1 is the names in DIR")
		}
		return nil
	}
}

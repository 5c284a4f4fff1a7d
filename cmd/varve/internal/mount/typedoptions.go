package mount

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/varvefs/varve/internal/daemon/procstatus"
)

// mount(8) gives a helper only the options that differ from the kernel's defaults: "nosuid" arrives, "suid" does not.
// Varve's defaults are nosuid and nodev, so the helper reads the words where mount(8) has read them: on its command
// line and in fstab.

// droppedWords are the options that mount(8) leaves out, each of which undoes the same word with "no" before it.
var droppedWords = []string{"suid", "dev", "exec", "symfollow"}

// droppedEnv hands them to the process that serves the mount, whose parent is not mount(8).
const droppedEnv = "VARVE_DROPPED_OPTIONS"

// restoreDropped puts the words that mount(8) has left out before the options that it has passed on, which so win.
func (a *arguments) restoreDropped() error {
	words := os.Getenv(droppedEnv)
	if args := mountArguments(); args != nil {
		call := parseMountCall(args)
		words = strings.Join(dropped(call.typedOptions(a.source, a.dir)), ",")
	}
	if words == "" {
		return nil
	}
	a.options = words + "," + a.options
	return os.Setenv(droppedEnv, words)
}

// mountArguments are those of the parent process, if that is mount(8) and this process is root's.
func mountArguments() []string {
	parent := fmt.Sprintf("/proc/%d/", procstatus.Number(os.Getppid()))
	name, _ := os.ReadFile(parent + "comm")
	line, err := os.ReadFile(parent + "cmdline")
	if err != nil || string(name) != "mount\n" || os.Getuid() != 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")[1:]
}

// dropped picks those of droppedWords that count in a list of options.
func dropped(options string) (words []string) {
	list := strings.Split(options, ",")
	slices.Reverse(list)
	for _, word := range droppedWords {
		if i := slices.IndexFunc(list, func(w string) bool { return w == word || w == "no"+word }); i >= 0 && list[i] == word {
			words = append(words, word)
		}
	}
	return words
}

// mountCall is what matters here of the arguments of mount(8).
type mountCall struct {
	options []string
	fstab   string
	places  int // how many of source and target it names
}

// valueFlags are the flags of mount(8) that take a value, with their short forms.
var valueFlags = map[string]byte{
	"options": 'o', "fstab": 'T', "types": 't', "test-opts": 'O', "label": 'L', "uuid": 'U', "namespace": 'N',
	"source": 'S', "target": 'S', // no short forms; they name a place
	"target-prefix": 0, "options-mode": 0, "options-source": 0, "map-users": 0, "map-groups": 0,
}

func parseMountCall(args []string) (c mountCall) {
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		var flag byte
		var value string
		var takes, joined bool
		if long, ok := strings.CutPrefix(arg, "--"); ok {
			long, value, joined = strings.Cut(long, "=")
			flag, takes = valueFlags[long]
		} else if !strings.HasPrefix(arg, "-") {
			c.places++
		} else if i := strings.IndexAny(arg, "oTtOLUN"); i > 0 {
			flag, takes, value, joined = arg[i], true, arg[i+1:], i+1 < len(arg)
		}
		if takes && !joined && len(args) > 0 {
			value, args = args[0], args[1:]
		}
		switch flag {
		case 'o':
			c.options = append(c.options, value)
		case 'T':
			c.fstab = value
		case 'S':
			c.places++
		}
	}
	return c
}

// typedOptions are the options as the user has written them. With both source and target mount(8) reads no fstab.
func (c *mountCall) typedOptions(source, dir string) string {
	line := ""
	if c.places < 2 {
		line = fstabOptions(cmp.Or(c.fstab, os.Getenv("LIBMOUNT_FSTAB"), "/etc/fstab"), source, dir)
	}
	return strings.Join(append([]string{line}, c.options...), ",")
}

var fstabEscape = regexp.MustCompile(`\\[0-3][0-7][0-7]`)

// fstabOptions finds the options of the first line for a source and a directory. fstab may be a directory of such
// files.
func fstabOptions(fstab, source, dir string) string {
	files, _ := filepath.Glob(filepath.Join(fstab, "*.fstab"))
	for _, name := range append(files, fstab) {
		text, _ := os.ReadFile(name) // then mount(8) has found no line there either
		for line := range strings.Lines(string(text)) {
			f := strings.Fields(line)
			for i := range f {
				f[i] = fstabEscape.ReplaceAllStringFunc(f[i], func(octal string) string {
					b, _ := strconv.ParseUint(octal[1:], 8, 8)
					return string([]byte{byte(b)})
				})
			}
			if len(f) >= 4 && f[0] == source && samePlace(f[1], dir) {
				return f[3]
			}
		}
	}
	return ""
}

// samePlace says whether a target of fstab is the directory that mount(8) has made of it.
func samePlace(target, dir string) bool {
	if filepath.Clean(target) == dir {
		return true
	}
	resolved, err := filepath.EvalSymlinks(target)
	return err == nil && resolved == dir
}

package search

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/varvefs/varve/cmd/varve/internal/output"
	"github.com/varvefs/varve/conf"
)

// expiryFile is where the timer of the package takes its rules from.
const expiryFile = "/etc/varve/expire.conf"

// ExpireCommand is 'varve expire'.
func ExpireCommand() *cobra.Command {
	const short = "remove old files by the rules in a file"
	c := &cobra.Command{
		Use: "expire [FILE]", Short: short, Args: cobra.MaximumNArgs(1),
		Long: output.Sentence(short) + `Each line of FILE (` + expiryFile + `) has an absolute path and tests of 'varve find', one of which must be a
least age. What matches below the path is removed; directories that are not empty stay. If any line is wrong, nothing is
removed. varve-expire.timer runs this once a day.

` + removalHelp,
		Example: `  # a line of the file:
  /mnt/varve/scratch --mtime +30 --exclude '*.keep'`,
	}
	dry := c.Flags().BoolP("dry-run", "n", false, "check the file, list what matches, and remove nothing")
	c.RunE = func(c *cobra.Command, args []string) error {
		file := append(args, expiryFile)[0]
		text, err := conf.ReadText(file)
		if err != nil {
			return err
		}
		jobs, err := parseRules(file, text, time.Now())
		errs := []error{err}
		for _, j := range jobs {
			if j.deletes = !*dry; *dry {
				j.format = lines
			}
			err := j.run(c.Context())
			if errs = append(errs, err); errors.Is(err, errInterrupted) {
				break
			}
		}
		return errors.Join(errs...)
	}
	return c
}

// parseRules returns no job if any line is wrong: that may be the second half of the line before it.
func parseRules(file, text string, now time.Time) (jobs []*job, _ error) {
	var errs []error
	for i, line := range strings.Split(text, "\n") {
		words, err := splitWords(line)
		if err == nil && len(words) > 0 {
			var j *job
			j, err = parseRule(words, now)
			jobs = append(jobs, j)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s:%d: %w", file, i+1, err))
		}
	}
	if len(errs) > 0 {
		return nil, errors.Join(append(errs, errors.New("nothing was removed"))...)
	}
	return jobs, nil
}

func parseRule(words []string, now time.Time) (*job, error) {
	j, flags := &job{path: words[0], expires: true}, pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.SetOutput(io.Discard)
	j.addTests(flags, now)
	switch err := flags.Parse(words[1:]); {
	case !filepath.IsAbs(j.path):
		return nil, fmt.Errorf("a line begins with an absolute path, not with %q", j.path)
	case errors.Is(err, pflag.ErrHelp): // for which the command would print its help, and succeed
		return nil, errors.New("--help is no test; 'varve find --help' lists them")
	case err != nil:
		return nil, fmt.Errorf("%w; 'varve find --help' lists the tests", err)
	case flags.NArg() > 0:
		return nil, fmt.Errorf("%q is no test; put a path or a pattern with blanks in quotes", flags.Arg(0))
	case !j.older:
		return nil, errors.New("the line has no least age; add one, such as --mtime +30")
	}
	j.args.MinDepth, j.args.UTF8 = max(j.args.MinDepth, 1), true // the file is UTF-8, whatever the timer's locale is
	return j, nil
}

// splitWords splits a line at blanks outside quotes, up to a word that begins with #. It refuses what a shell would
// read differently, since such a pattern of --exclude would protect nothing.
func splitWords(line string) (words []string, _ error) {
	var word []rune
	var quote rune
	begun := false
	for _, c := range line + " " {
		switch {
		case quote != 0 && c == quote:
			quote = 0
		case quote != '\'' && strings.ContainsRune("\\$`", c), quote == 0 && strings.ContainsRune("{}()|&;<>", c):
			return nil, fmt.Errorf("no shell reads the %c here; write each path and pattern out, in single quotes, "+
				"as in --exclude '*.keep' --exclude '*.pin'", c)
		case quote != 0:
			word = append(word, c)
		case c == '#' && !begun:
			return words, nil
		case unicode.IsSpace(c):
			if begun {
				words, word, begun = append(words, string(word)), nil, false
			}
		case c == '\'' || c == '"':
			quote, begun = c, true
		case unicode.In(c, unicode.Pi, unicode.Pf):
			return nil, fmt.Errorf("%c is a typographic quote; write ' instead", c)
		default:
			word, begun = append(word, c), true
		}
	}
	if quote != 0 {
		return nil, fmt.Errorf("a %c is not closed", quote)
	}
	return words, nil
}

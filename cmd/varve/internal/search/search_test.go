package search

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// The edges of each age, which a test against GNU find cannot hit.
func TestAges(t *testing.T) {
	now := time.Unix(1e9, 0)
	for _, c := range []struct {
		text    string
		unit    time.Duration
		in, out []time.Duration
	}{
		{"+1", day, []time.Duration{2*day + 1}, []time.Duration{2 * day, day + 1}},
		{"+180d", day, []time.Duration{181*day + 1}, []time.Duration{181 * day}},
		{"1", day, []time.Duration{day, 2*day - 1}, []time.Duration{day - 1, 2 * day}},
		{"-1", day, []time.Duration{-day, day}, []time.Duration{day + time.Second}},
		{"+0.5", day, []time.Duration{36*time.Hour + 1}, []time.Duration{36 * time.Hour}},
		{"+999999999", day, nil, []time.Duration{0, 100 * 365 * day}},
		{"+5", time.Minute, []time.Duration{5*time.Minute + 1}, []time.Duration{5 * time.Minute}},
		{"5", time.Minute, []time.Duration{4 * time.Minute, 5*time.Minute - 1}, []time.Duration{4*time.Minute - 1, 5 * time.Minute}},
		{"-5", time.Minute, []time.Duration{5*time.Minute - 1}, []time.Duration{5 * time.Minute}},
	} {
		s, err := ageSpan(c.text, c.unit, now)
		has := func(age time.Duration) bool { return s.Has(now.Add(-age).UnixNano()) }
		if err != nil || slices.ContainsFunc(c.out, has) || len(slices.DeleteFunc(c.in, has)) > 0 {
			t.Errorf("%s of %v: %+v, %v", c.text, c.unit, s, err)
		}
	}
}

func TestRules(t *testing.T) {
	jobs, err := parseRules("f", "# a comment\n\n\"/a b\" --mtime +3 --name '#*' --name='a\\*'#b # $why\n/c\t--mmin=+5 --mindepth 2\n", time.Now())
	if err != nil || len(jobs) != 2 || jobs[0].path != "/a b" || !slices.Equal(jobs[0].args.Names, []string{"#*", `a\*#b`}) ||
		jobs[0].args.MinDepth != 1 || jobs[1].args.MinDepth != 2 {
		t.Fatalf("%+v, %v", jobs, err)
	}
	for _, line := range []string{
		"/a", "/a --name x", "/a --mtime 30", "/a --mtime -30", "/a --mtime + 30", "/a --mtime +30m", "/a --mmin +30d", "/a -mtime +30",
		"/a --mtime +3O", "/a --mtime +30 --nmae x", "/a b --mtime +30", "a --mtime +30", "--mtime +30", "/a --mtime +30 --name",
		"/a --mtime +30 --name ''", "/a --mtime +30 --exclude ‘x’", "/a --mtime +30 --exclude 'x", "/a --mtime +30 --exclude x/y",
		"/a --mtime +30 --exclude --xdev", "/a --mtime +30 --user 1 --user 2", "/a --mtime +30 --size 1T", "/a --mtime +30 \\",
		"/a --mtime +30 --type file", "/a --mtime +30 --maxdepth -1", "/a --mtime +30 --help",
	} {
		if jobs, err := parseRules("f", "/good --mtime +1\n"+line, time.Now()); len(jobs) > 0 || !strings.HasPrefix(err.Error(), "f:2: ") {
			t.Errorf("%s: %d jobs, %v", line, len(jobs), err)
		}
	}
}

// What only a shell understands is refused, except in single quotes, where it is plain for a shell, too.
func TestRulesFromAShell(t *testing.T) {
	for _, word := range []string{`\*.keep`, "*.{keep,pin}", "$KEEP", "`keep`", `"$KEEP"`, `"a\\b"`, "*.@(keep|pin)", "*.keep;"} {
		const rule = "/a --mtime +30 --exclude "
		if jobs, err := parseRules("f", rule+word, time.Now()); len(jobs) > 0 || !strings.Contains(err.Error(), "single quotes") {
			t.Errorf("%s: %d jobs, %v", word, len(jobs), err)
		}
		if jobs, err := parseRules("f", rule+"'"+word+"'", time.Now()); err != nil || jobs[0].args.Exclude[0] != word {
			t.Errorf("'%s': %v", word, err)
		}
	}
}

// The shell reads the path in the command that undoes a removal as it was.
func TestQuote(t *testing.T) {
	for _, path := range []string{"a/b", "two words", "it's", "$x`y`", "new\nline", "M\xfcller", "é", "~", "a=b"} {
		if out, err := exec.CommandContext(t.Context(), "bash", "-c", "printf %s "+quote(path)).Output(); err != nil || string(out) != path {
			t.Errorf("%s is %q, %v", quote(path), out, err)
		}
	}
}

package snapkeeper

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/varvefs/varve/status"
)

const (
	maxKept = 500 // the sum of the counts of a retention
	maxRule = 200 // bytes of its text
)

// unit divides time into periods, in UTC. Weeks begin on Monday.
type unit struct {
	names  []string // the first is printed
	period func(time.Time) int64
}

func periodsOf(d time.Duration) func(time.Time) int64 {
	return func(t time.Time) int64 { return t.Truncate(d).UnixNano() }
}

var units = [...]unit{
	{[]string{""}, time.Time.UnixNano},
	{[]string{"s", "sec", "second", "seconds"}, time.Time.Unix},
	{[]string{"min", "minute", "minutes"}, periodsOf(time.Minute)},
	{[]string{"h", "hour", "hours", "hourly"}, periodsOf(time.Hour)},
	{[]string{"d", "day", "days", "daily"}, periodsOf(24 * time.Hour)},
	{[]string{"w", "week", "weeks", "weekly"}, periodsOf(7 * 24 * time.Hour)},
	{[]string{"mo", "month", "months", "monthly"}, func(t time.Time) int64 { return int64(t.Year()*12 + int(t.Month())) }},
	{[]string{"y", "year", "years", "yearly"}, func(t time.Time) int64 { return int64(t.Year()) }},
}

// retention says, for each unit, of how many periods the first snapshot is kept. Only periods that have a snapshot
// count, and the present time does not, so an outage or a jump of the clock costs no more than any new period.
type retention [len(units)]int

var retentionTerm = regexp.MustCompile(`^(\d+)\s*([a-z]*)[\s,]*`)

// parseRetention reads a rule such as "36h,30d,12w".
func parseRetention(text string) (r retention, err error) {
	wrong := func(why string) (retention, error) {
		return r, status.Errorf(status.Invalid, "the rule %.80q %s; write for example 36h,30d,12w,6mo,2y", text, why)
	}
	if len(text) > maxRule {
		return wrong("is too long")
	}
	sum := 0
	for rest := strings.ToLower(strings.TrimSpace(text)); rest != ""; {
		term := retentionTerm.FindStringSubmatch(rest)
		if term == nil {
			return wrong("is no list of whole numbers with units")
		}
		n, err := strconv.Atoi(term[1])
		u := slices.IndexFunc(units[:], func(u unit) bool { return slices.Contains(u.names, term[2]) })
		switch {
		case term[2] == "m":
			return wrong("has m, which may be min or mo")
		case u < 0:
			return wrong("has the unit " + term[2] + ", which is none of s, min, h, d, w, mo and y")
		case r[u] != 0:
			return wrong("has a unit twice")
		case err != nil || n > maxKept-sum:
			return wrong("would keep more than " + strconv.Itoa(maxKept) + " snapshots")
		}
		r[u], sum, rest = n, sum+n, rest[len(term[0]):]
	}
	if sum == 0 {
		return wrong("would keep nothing")
	}
	return r, nil
}

func (r retention) String() string {
	var terms []string
	for u, n := range r {
		if n > 0 {
			terms = append(terms, strconv.Itoa(n)+units[u].names[0])
		}
	}
	return strings.Join(terms, ",")
}

// keeps says which snapshots stay, given their times in the order in which they were taken. The last one always does.
func (r retention) keeps(times []int64) []bool {
	kept := make([]bool, len(times))
	for u, left := range r {
		period := func(i int) int64 { return units[u].period(time.Unix(0, times[i]).UTC()) }
		for i := len(times) - 1; i >= 0 && left > 0; i-- {
			if i == 0 || period(i-1) != period(i) {
				kept[i], left = true, left-1
			}
		}
	}
	if len(kept) > 0 {
		kept[len(kept)-1] = true
	}
	return kept
}

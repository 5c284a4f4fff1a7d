package past

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	testseeds "github.com/varvefs/varve/test/rig/seeds"
)

var seed = flag.Uint64("seed", 0, "repeat only this run")

// seeds runs a test several times, each with another seed that repeats it: n times in a soak, else half as often.
func seeds(t *testing.T, n int, run func(t *testing.T, r *rand.Rand)) {
	t.Helper()
	from, to := uint64(1), uint64(testseeds.Count(n/2, n))
	if *seed > 0 {
		from, to = *seed, *seed
	}
	for s := from; s <= to; s++ {
		t.Run(fmt.Sprintf("seed=%d", s), func(t *testing.T) { run(t, rand.New(rand.NewPCG(s, s))) })
	}
}

const begin = 1_780_000_020 // a full minute

// same compares values as far as their digits go.
func same(f *Figure, got, want float64) bool {
	if math.IsNaN(got) || math.IsNaN(want) {
		return math.IsNaN(got) && math.IsNaN(want)
	}
	return math.Abs(got-want) <= 1/float64(powers[f.decimals])+2*want/float64(powers[f.digits-1])
}

func TestValues(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for c := range classes {
		for i := range figures[c] {
			f := &figures[c][i]
			if f.code(Unknown()) != 0 || f.code(-1) != 0 || !math.IsNaN(f.value(0)) || f.value(f.code(0)) != 0 {
				t.Errorf("%s: unknown and zero are mixed up", f.Name)
			}
			for n := range powers[f.digits] { // those that are exact
				if v := float64(n); f.decimals == 0 && f.value(f.code(v)) != v {
					t.Fatalf("%s: %v became %v", f.Name, v, f.value(f.code(v)))
				}
				if n > 20000 {
					break
				}
			}
			last, lastCode := 0.0, f.code(0)
			for range 2000 {
				v := math.Pow(10, 19*r.Float64()-3) / float64(powers[f.decimals])
				k := f.code(v)
				if !same(f, f.value(k), v) {
					t.Fatalf("%s: %v became %v", f.Name, v, f.value(k))
				}
				if again := f.code(f.value(k)); again != k {
					t.Fatalf("%s: %v is stored as %d, and that as %d", f.Name, v, k, again)
				}
				if v > last != (k > lastCode) && k != lastCode {
					t.Fatalf("%s: %v is stored as %d, %v as %d", f.Name, v, k, last, lastCode)
				}
				last, lastCode = v, k
			}
		}
	}
}

// model is what a Past should know: the words of each second, and what a minute was made of.
type model struct {
	seconds map[string]map[int64][]float64
	minutes map[string]map[int64][]float64
	told    map[string]map[int64][]float64 // all that the first figure ever was in a minute
	open    int64
	last    int64 // sample
	sums    map[string][]sum
}

func newModel() *model {
	return &model{map[string]map[int64][]float64{}, map[string]map[int64][]float64{}, map[string]map[int64][]float64{}, -1, 0, map[string][]sum{}}
}

func key(c Class, name string) string { return fmt.Sprint(c, " ", name) }

func (m *model) add(at int64, things []Thing) {
	if missed := at - m.last; missed > 1 && missed <= speaksFor {
		for s := m.last + 1; s < at; s++ {
			m.one(s, things)
		}
	}
	m.last = at
	m.one(at, things)
}

func (m *model) one(at int64, things []Thing) {
	if m.open != at/60 {
		m.open, m.sums = at/60, map[string][]sum{}
	}
	for _, t := range things {
		k := key(t.Class, t.Name)
		if m.sums[k] == nil {
			m.sums[k] = make([]sum, len(t.Values))
		}
		if m.seconds[k] == nil {
			m.seconds[k], m.minutes[k], m.told[k] = map[int64][]float64{}, map[int64][]float64{}, map[int64][]float64{}
		}
		if m.seconds[k][at] == nil {
			m.seconds[k][at] = unknown(len(t.Values))
		}
		if m.minutes[k][at/60] == nil {
			m.minutes[k][at/60] = unknown(len(t.Values))
		}
		defer func() { m.told[k][at/60] = append(m.told[k][at/60], m.minutes[k][at/60][0]) }()
		for i, v := range t.Values {
			m.sums[k][i].add(figures[t.Class][i].rule, v)
			if !math.IsNaN(v) {
				m.seconds[k][at][i] = v
				m.minutes[k][at/60][i] = m.sums[k][i].value(figures[t.Class][i].rule)
			}
		}
	}
}

func unknown(n int) []float64 {
	return slices.Repeat([]float64{Unknown()}, n)
}

// check compares the seconds and minutes up to now, and that the steps of coarser levels lie between those
// that they are made of.
func (m *model) check(t *testing.T, p *Past, now int64, all []Thing) {
	t.Helper()
	for _, thing := range all {
		k := key(thing.Class, thing.Name)
		for l, values := range map[Level]map[int64][]float64{Seconds: m.seconds[k], Minutes: m.minutes[k]} {
			chart, ok := p.Chart(thing.Class, thing.Name, l, now*second)
			if !ok {
				if len(values) > 0 {
					t.Fatalf("%s is not known", k)
				}
				continue
			}
			step := shapes[l].step
			if chart.Step != step*second || chart.End != (now/step+1)*step*second || len(chart.Series) != len(figures[thing.Class]) {
				t.Fatalf("%s of %s: steps of %d up to %d, %d series", l, k, chart.Step, chart.End, len(chart.Series))
			}
			for i, s := range chart.Series {
				if len(s.Values) != shapes[l].steps {
					t.Fatalf("%d %s of %s", len(s.Values), l, k)
				}
				for n, got := range s.Values {
					at := now/step - int64(len(s.Values)-1-n)
					want := Unknown()
					if row := values[at]; row != nil {
						want = row[i]
					}
					if !same(&s.Figure, got, want) {
						t.Fatalf("%s of %s at %d of %s: %v, not %v", s.Name, k, at, l, got, want)
					}
				}
			}
		}
		m.checkMonth(t, p, now, thing)
	}
}

func (m *model) checkMonth(t *testing.T, p *Past, now int64, thing Thing) {
	t.Helper()
	chart, ok := p.Chart(thing.Class, thing.Name, HalfHours, now*second)
	if !ok {
		return
	}
	values, told := chart.Series[0].Values, m.told[key(thing.Class, thing.Name)]
	for n, got := range values {
		at := now/1800 - int64(len(values)-1-n)
		low, high, complete := math.Inf(1), math.Inf(-1), false
		for minute := at * 30; minute < at*30+30; minute++ {
			for _, v := range told[minute] {
				if math.IsNaN(v) {
					continue
				}
				low, high = min(low, v), max(high, v)
				complete = complete || minute%condenseEvery == condenseEvery-1 && minute != m.open
			}
		}
		switch {
		case math.IsNaN(got) && !complete:
		case math.IsNaN(got):
			t.Fatalf("half-hour %d of %s is not known, its minutes are", at, thing.Name)
		case got < low*0.98-1 || got > high*1.02+1:
			t.Fatalf("half-hour %d of %s is %v, its minutes go from %v to %v", at, thing.Name, got, low, high)
		}
	}
}

// cluster makes samples: servers and their disks come and go.
type cluster struct {
	r     *rand.Rand
	all   []Thing
	there []bool
	stay  bool // nobody comes or goes
}

func newCluster(r *rand.Rand, servers, disks int) *cluster {
	c := &cluster{r: r, all: []Thing{{Class: Cluster}}}
	for s := range servers {
		name := fmt.Sprintf("%016x", 0x1234567890+uint64(s)*0x9e3779b97f4a7c15)
		c.all = append(c.all, Thing{Class: Server, Name: name})
		for d := range disks {
			c.all = append(c.all, Thing{Class: Disk, Name: fmt.Sprintf("%s/srv/disk%d", name, d)})
		}
	}
	c.there = slices.Repeat([]bool{true}, len(c.all))
	return c
}

func (c *cluster) sample() (things []Thing) {
	for i, t := range c.all {
		if i > 0 && !c.stay && c.r.IntN(200) == 0 {
			c.there[i] = !c.there[i]
		}
		if !c.there[i] {
			continue
		}
		for range figures[t.Class] {
			v := math.Floor(math.Pow(10, 12*c.r.Float64()))
			if c.r.IntN(20) == 0 {
				v = Unknown()
			}
			t.Values = append(t.Values, v)
		}
		things = append(things, t)
	}
	return things
}

// disk is a file as it may lie on one: it can be torn.
type disk struct{ bytes.Buffer }

func (d *disk) write(t *testing.T, list []Record) {
	t.Helper()
	for _, r := range list {
		if n, err := r.WriteTo(d); err != nil || n != r.Size() {
			t.Fatal(n, err)
		}
	}
}

// TestClocksAndGaps: whatever the clock does and whoever comes and goes, each second and minute is known as
// it was told, also after a restart, and nothing else is.
func TestClocksAndGaps(t *testing.T) {
	seeds(t, 10, func(t *testing.T, r *rand.Rand) {
		p, m, c := New(1<<30), newModel(), newCluster(r, 1+r.IntN(3), r.IntN(3))
		var d disk
		d.Write(Header())
		now, last := int64(begin), int64(begin)
		for range 2500 {
			switch r.IntN(400) {
			case 0:
				now += r.Int64N(1000) // away, or the clock was set
			case 1:
				now -= r.Int64N(300)
			case 2:
				p.Settle()
			case 3: // a restart; what is gathered of a minute begins anew
				p.Settle()
				d.write(t, p.Changed())
				p = New(1 << 30)
				if damaged, err := p.Load(bytes.NewReader(d.Bytes()), now*second); damaged != 0 || err != nil {
					t.Fatal(damaged, err)
				}
				m.open, m.last = -1, 0
			}
			now += 1 + r.Int64N(10)/9 // a little more than a second
			last = max(last, now)
			things := c.sample()
			if p.Add(now*second, things) {
				d.write(t, p.Changed())
			}
			m.add(now, things)
		}
		m.check(t, p, last, c.all)
		m.check(t, p, now, c.all)
	})
}

// TestClockWrongForLong: a clock that is years off for a minute does not cost the past.
func TestClockWrongForLong(t *testing.T) {
	for _, off := range []int64{-3e8, 3e8, -begin - 5, 1 << 33} {
		p, m := New(1<<30), newModel()
		c := newCluster(rand.New(rand.NewPCG(1, 1)), 1, 1)
		add := func(at int64, real bool) {
			things := c.sample()
			p.Add(at*second, things)
			if real {
				m.add(at, things)
			}
		}
		now := int64(begin)
		for ; now < begin+1800; now++ {
			add(now, true)
		}
		for i := range int64(60) {
			add(now+off+i, false)
		}
		m.open = -1
		for end := now + 600; now < end; now++ {
			add(now, true)
		}
		m.check(t, p, now-1, c.all)
	}
}

// TestDamage: what is whole in a file is kept, and the rest is left out.
func TestDamage(t *testing.T) {
	seeds(t, 30, func(t *testing.T, r *rand.Rand) {
		p, c := New(1<<30), newCluster(r, 2, 1)
		var d disk
		d.Write(Header())
		for now := int64(begin); now < begin+600; now++ {
			if p.Add(now*second, c.sample()) {
				d.write(t, p.Changed())
			}
		}
		file := slices.Clone(d.Bytes())
		switch r.IntN(3) {
		case 0:
			file = file[:r.IntN(len(file))]
		case 1:
			at := r.IntN(len(file))
			file = slices.Delete(file, at, min(len(file), at+1+r.IntN(100)))
		default:
			file[r.IntN(len(file))] ^= 1 << r.IntN(8)
		}
		q := New(1 << 30)
		if _, err := q.Load(bytes.NewReader(file), begin*second); err != nil {
			t.Fatal(err)
		}
		want := map[uint32]bool{} // all versions of all blocks that were ever written
		if _, err := scan(bytes.NewReader(d.Bytes()), func(b block) { want[b.mark()] = true }); err != nil {
			t.Fatal(err)
		}
		for of, b := range q.blocks {
			if !want[b.mark()] {
				t.Errorf("block %v was never written", of)
			}
		}
		if lost := len(p.blocks) - len(q.blocks); lost > 1 && len(file) > d.Len()-200 {
			t.Errorf("one damage has cost %d blocks", lost)
		}
	})
}

// TestMasters: masters that lead in turns, and are away in turns, end with the same past, and then have nothing
// to tell each other.
func TestMasters(t *testing.T) {
	seeds(t, 10, func(t *testing.T, r *rand.Rand) {
		c, m := newCluster(r, 3, 2), newModel()
		masters := []*Past{New(1 << 30), New(1 << 30), New(1 << 30)}
		lead, now := 0, int64(begin)
		for range 20 {
			for range r.IntN(200) {
				things := c.sample()
				masters[lead].Add(now*second, things)
				m.add(now, things)
				now++
			}
			masters[lead].Settle()
			for i, p := range masters {
				if i != lead && r.IntN(2) == 0 {
					follow(t, masters[lead], p, now, 1+r.IntN(5000), true)
				}
			}
			masters[lead].Stop()
			now += 60 - now%60
			m.open, m.last = -1, 0
			lead = r.IntN(len(masters))
			for i, p := range masters {
				if i != lead {
					follow(t, p, masters[lead], now, 1<<20, false)
				}
			}
		}
		for i, p := range masters {
			if i != lead {
				follow(t, masters[lead], p, now, 1<<20, true)
			}
		}
		for i, p := range masters {
			for _, thing := range c.all {
				mark := m.seconds[key(thing.Class, thing.Name)]
				chart, _ := p.Chart(thing.Class, thing.Name, Seconds, (now-1)*second)
				for n, v := range chart.Series[0].Values {
					want := Unknown()
					if row := mark[now-int64(len(chart.Series[0].Values)-n)]; row != nil {
						want = row[0]
					}
					if !same(&chart.Series[0].Figure, v, want) {
						t.Fatalf("master %d has %v of %q, not %v", i, v, thing.Name, want)
					}
				}
			}
			if i == lead {
				continue
			}
			if list, _, err := masters[lead].Lacking(p.Marks(), nil, 1<<20); len(list) > 0 || err != nil {
				t.Fatalf("master %d still lacks %d pieces: %v", i, len(list), err)
			}
		}
	})
}

// follow has one master fetch what it lacks from another.
func follow(t *testing.T, from, to *Past, now int64, most int, leads bool) {
	t.Helper()
	marks := to.Marks()
	for next, i := []byte(nil), 0; ; i++ {
		list, more, err := from.Lacking(marks, next, most)
		if err == nil {
			err = to.Take(now*second, list, leads)
		}
		if err != nil || i > 100_000 {
			t.Fatal(i, err)
		}
		if next = more; next == nil {
			return
		}
	}
}

// TestRoom: a large cluster stays within the budget. Disks lose their finest steps first, the cluster none, and
// what is asked for comes in longer steps.
func TestRoom(t *testing.T) {
	const budget = 600 << 10
	p, c := New(budget), newCluster(rand.New(rand.NewPCG(1, 1)), 8, 6)
	c.stay = true
	for i := range int64(3 * 3600) {
		if i%5 == 0 {
			p.Add((begin+i)*second, c.sample())
		}
		if p.Size() > budget {
			t.Fatalf("after %d s there are %d bytes", i, p.Size())
		}
	}
	now := int64(begin+3*3600) * second
	steps := map[string]int64{}
	for _, thing := range c.all[:3] {
		chart, ok := p.Chart(thing.Class, thing.Name, Seconds, now)
		if !ok || int64(len(chart.Series[0].Values))*chart.Step != 3600*second {
			t.Fatalf("%s %q: %d steps of %d ns", thing.Class, thing.Name, len(chart.Series[0].Values), chart.Step)
		}
		known := 0
		for _, v := range chart.Series[0].Values {
			if !math.IsNaN(v) {
				known++
			}
		}
		if known == 0 {
			t.Errorf("nothing is known of %s %q", thing.Class, thing.Name)
		}
		steps[thing.Class.String()] = chart.Step / second
	}
	if want := map[string]int64{"cluster": 1, "servers": 60, "disks": 60}; !maps.Equal(steps, want) {
		t.Errorf("steps are %v, not %v", steps, want)
	}
	if q := New(budget); true { // another master that follows gives up the same, and does not ask for it again
		follow(t, p, q, now/second, 1<<20, true)
		if list, _, _ := p.Lacking(q.Marks(), nil, 1<<20); len(list) > 0 || q.Size() > budget {
			t.Errorf("it lacks %d pieces again, and has %d bytes", len(list), q.Size())
		}
	}
}

// TestRoomStays: servers that come and go where there is just enough room do not make a level come and go.
func TestRoomStays(t *testing.T) {
	p := New(1 << 20)
	kept := func(servers int) bool {
		p.plan([classes]int{1, servers, 0})
		return p.keeps[Server][Seconds]
	}
	most := 1
	for kept(most + 1) {
		most++
	}
	if kept(most) {
		t.Errorf("with %d servers there is room again, with one more there was none", most)
	}
	for most > 0 && !kept(most) {
		most--
	}
	if most < 2 || !kept(most+1) {
		t.Errorf("there is room again with %d servers, but not for one more", most)
	}
}

// TestNoSuchThing: an empty past answers, too.
func TestNoSuchThing(t *testing.T) {
	p := New(1 << 20)
	p.Settle()
	if _, ok := p.Chart(Server, "x", Days, begin*second); ok {
		t.Error("there is a server in an empty past")
	}
	chart, ok := p.Chart(Cluster, "", Days, begin*second)
	if !ok || len(chart.Series[0].Values) != shapes[Days].steps || !math.IsNaN(chart.Series[0].Values[0]) {
		t.Errorf("%v %+v", ok, chart)
	}
	if _, ok := p.Chart(Cluster, "", Seconds, -5); !ok {
		t.Error("a time before 1970")
	}
}

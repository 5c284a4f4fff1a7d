package master

import (
	"crypto/rand"
	"fmt"
	"math"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/varvefs/varve/chunk"
	"github.com/varvefs/varve/codec"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/internal/security/auth"
	"github.com/varvefs/varve/internal/security/exports"
	"github.com/varvefs/varve/master/internal/credentials"
	"github.com/varvefs/varve/master/metalog"
	"github.com/varvefs/varve/master/state"
	"github.com/varvefs/varve/status"
	"github.com/varvefs/varve/test/rig/ports"
	"github.com/varvefs/varve/wire"
)

// limitRows have the numbers of the manual, not the constants of the code.
var limitRows = []struct {
	name, what string
	try        func(*limitRig)
}{
	{"values", "size, name, target, xattr value, goal, times, code, rule, label, class name, credential", tryValues},
	{"merge-xattrs", "a clone lands on 15 directories with 256 attributes", tryMergeOfXattrs},
	{"links", "65,000 hard links; clone, remove, purge", tryLinks},
	{"xattrs", "1,000 files with 256 attributes of 128 KiB in all; clone, remove, purge", tryXattrs},
	{"depth", "10,000 directories within each other (no limit); clone", tryDepth},
	{"locks-file", "65,536 on one file; list, unmount", tryLocksOfFile},
	{"locks-queue", "65,535 wait for one range, and get it in turn", tryLockQueue},
	{"locks-ranges", "4,096 overlapping ranges are waited for", tryLockRanges},
	{"locks-tenant", "262,144 of one credential on 65,536 files; revoke", tryLocksOfTenant},
	{"locks-all", "3,145,728 of 13 credentials, up to the reserve", tryAllLocks},
	{"merge", "a clone lands on 16,384 names at once, and on more in steps", tryMerge},
	{"snapshots", "512 of a tenant, 1,024 in all, 32 holds, 256 roots; list, remove", trySnaps},
	{"open", "65,000 open files over a reconnect", tryOpenFiles},
	{"numbers", "32,768 reserved inode numbers", tryNumbers},
	{"quota", "a hard quota of 10,000 inodes", tryQuota},
	{"sessions", "1,024 sessions of one credential; revoke", trySessions},
	{"credentials", "10,000 with 64 networks each; revoke 4,097", tryCredentials},
	{"exports", "4,096 lines; 1,024 keys from one address, 16,384 in all; reload", tryExports},
	{"classes", "246 classes", tryClasses},
	{"chunkservers", "1,024 chunkservers", tryChunkservers},
	{"voters", "9 voters", func(x *limitRig) { x.addVoters(9) }},
	{"most-voters", "64 voters", func(x *limitRig) { x.addVoters(64) }},
	{"handshakes", "256 silent callers", tryHandshakes},
	{"hello", "first messages of 8 KiB, and of 64 KiB in TLS; 5 s for a handshake", tryHello},
	{"key-changes", "credentials follow the certificates of 64 changes", tryKeyChanges},
	{"revoked", "32,768 revoked keys", tryRevokedKeys},
	{"export-bytes", "1 MiB of exports", tryExportBytes},
	{"reports", "8,192 reports of failed copies without a lease, and 200 more", tryReports},
	{"eviction", "a mount keeps a file for 2 minutes", tryEviction},
}

// fresh is a new name of n letters and digits.
func fresh(n int) string { return ("n" + strings.ToLower(rand.Text()) + strings.Repeat("x", n))[:n] }

func (x *limitRig) addClass(name, rule string) error {
	args := wire.EditClassArgs{Action: wire.ClassCreate, Name: name, Update: wire.ClassUpdate{Keep: &rule}}
	return x.operate(asking(wire.AskEditClass, args))
}

func (x *limitRig) addCredential(name string, networks int) error {
	from := make([]string, networks)
	for i := range from {
		from[i] = fmt.Sprintf("192.0.2.%d/32", 2*i)
	}
	key := auth.NewKey()
	return x.operate(asking(wire.AskAddCredential,
		wire.CredentialArgs{Name: name, Key: key.Public().String(), Path: new("/own"), From: &from}))
}

func (x *limitRig) revoke(name string) error {
	return x.operate(asking(wire.AskRevokeCredential, wire.CredentialArgs{Name: name}))
}

// labels lists n labels of one length.
func labels(n, length int) string {
	list := make([]string, n)
	for i := range list {
		list[i] = fmt.Sprintf("z%0*d", length-1, i)
	}
	return strings.Join(list, ",")
}

func tryValues(x *limitRig) {
	request := func(size int, want status.Code, of func(n int) wire.Message) {
		x.t.Helper()
		x.edge(size, want, func(n int) error { return x.own.do(of(n)) })
	}
	rule := func(size int, of func(n int) string) {
		x.t.Helper()
		x.edge(size, status.Invalid, func(n int) error { return x.addClass(fresh(20), of(n)) })
	}
	x.own.must(&wire.SetAttr{Ino: x.dir, Valid: wire.SetAtime, Atime: math.MinInt64}, nil)
	late := x.own.mkfile(x.dir, "late").Ino
	x.own.must(&wire.SetAttr{Ino: late, Valid: wire.SetMtime, Mtime: math.MaxInt64}, nil)
	x.twice(func() {
		if x.own.getattr(x.dir).Attr.Atime != math.MinInt64 || x.own.getattr(late).Attr.Mtime != math.MaxInt64 {
			x.t.Error("the first or the last time is not kept")
		}
		rule(9, func(n int) string { return fmt.Sprint(n) })
		rule(16, func(n int) string { return fmt.Sprintf("ec(%d,4)", n) })
		rule(4, func(n int) string { return fmt.Sprintf("ec(16,%d)", n) })
		rule(16, func(n int) string { return strings.Repeat("(", n) + "ssd" + strings.Repeat(")", n) })
		rule(64, func(n int) string { return "2 apart=" + labels(n, 3) })
		rule(512, func(n int) string { return ("2 apart=" + labels(17, 30))[:n-2] + "xx" })
		rule(32, fresh)
		x.edge(255, status.Invalid, func(n int) error { return x.addClass(fresh(n), "2") })
		x.edge(64, status.Invalid, func(n int) error { return x.addCredential(fresh(n), 1) })
		x.edge(64, status.Invalid, func(n int) error { return x.addCredential(fresh(20), n) })
		request(9, status.Invalid, func(n int) wire.Message {
			return &wire.SetAttr{Ino: x.file, Valid: inode.SetGoal, Goal: uint8(n)}
		})
		request(1<<57, status.TooBig, func(n int) wire.Message {
			return &wire.SetAttr{Ino: x.file, Valid: wire.SetSize, Size: uint64(n)}
		})
		request(64<<10, status.AttrTooLarge, func(n int) wire.Message {
			return &wire.SetXattr{Ino: x.file, Name: "user.a", Value: make([]byte, n)}
		})
		request(4095, status.NameTooLong, func(n int) wire.Message {
			return &wire.Make{Parent: x.dir, Name: fresh(20), What: inode.Symlink, Target: fresh(n)}
		})
		request(255, status.NameTooLong, func(n int) wire.Message {
			return &wire.Make{Parent: x.dir, Name: fresh(n), What: inode.File}
		})
	})
}

func tryLinks(x *limitRig) {
	dir, files := x.files("links", 1)
	x.fill(65_000-1, status.TooManyLinks, func(i int) error {
		return x.own.do(&wire.Link{Ino: files[0], Parent: dir, Name: fmt.Sprint(i + 1)})
	})
	x.must(x.clone(dir, "clone"))
	x.removeAll(dir, 65_000, func(int) inode.Ino { return files[0] })
}

// fillXattrs gives inodes 256 attributes of 128 KiB in all.
func (x *limitRig) fillXattrs(inos []inode.Ino) {
	x.each(256*len(inos), func(i int) error { return x.own.do(xattrOfSize(inos[i/256], fmt.Sprint("user.", i%256), 512)) })
}

func tryXattrs(x *limitRig) {
	const plain, full = 30_000, 1000 // a clone has its longest steps when it comes to the full ones
	dir, files := x.files("xattrs", plain+full)
	x.fillXattrs(files[plain:])
	x.twice(func() {
		x.refused(x.own.do(xattrOfSize(files[plain], "user.0", 513)), status.NoSpace)
		x.must(x.own.do(xattrOfSize(files[plain+1], "user.0", 100)))
		x.refused(x.own.do(xattrOfSize(files[plain+1], "user.256", 100)), status.NoSpace)
	})
	x.must(x.clone(dir, "clone"))
	x.removeAll(dir, len(files), func(i int) inode.Ino { return files[i] })
}

func tryDepth(x *limitRig) {
	top := x.own.mkdir(x.dir, "top").Ino
	dir := top
	for range 10_000 {
		dir = x.own.mkdir(dir, "d").Ino
	}
	file := x.own.mkfile(dir, "0").Ino
	x.failover()
	x.must(x.clone(top, "clone"))
	x.removeAll(dir, 1, func(int) inode.Ino { return file })
}

// locker returns a function that takes the i-th lock of a new mount of a tenant.
func (x *limitRig) locker(h *holder, files []inode.Ino) func(i int) error {
	mt := x.mount(h)
	return func(i int) error {
		at := uint64(2 * i)
		return mt.take(
			wire.HeldLock{Ino: files[i%len(files)], Owner: uint64(i % 16), Type: wire.LockWrite, Start: at, End: at})
	}
}

func tryLocksOfFile(x *limitRig) {
	first := len(x.mounts)
	x.fill(65_536, status.NoSpace, x.locker(x.tenant, []inode.Ino{x.file}))
	x.must(x.operate(asking(wire.AskLocks, struct{}{})))
	x.must(x.mounts[first].do(&wire.SessionClose{}))
}

func tryLockQueue(x *limitRig) { x.queueUp(65_535, func(uint64) uint64 { return 0 }) }

func tryLockRanges(x *limitRig) { x.queueUp(4096, func(owner uint64) uint64 { return owner }) }

// queueUp has n owners wait for a lock, and get it one after the other.
func (x *limitRig) queueUp(n uint64, end func(owner uint64) uint64) {
	x.must(x.own.take(wire.HeldLock{Ino: x.file, Type: wire.LockWrite}))
	granted := make([]<-chan error, n+2)
	x.twice(func() {
		for o := uint64(1); o <= n+1; o++ {
			req := &wire.Lock{Ino: x.file, Owner: o, Type: wire.LockWrite, End: end(o), Wait: true, Token: o}
			granted[o] = x.own.send(req, nil)
		}
		x.refused(<-granted[n+1], status.NoSpace)
	})
	for o := range n {
		x.must(x.own.do(&wire.Lock{Ino: x.file, Owner: o, Type: wire.LockFree, End: end(o)}))
		x.must(<-granted[o+1])
	}
}

func tryLocksOfTenant(x *limitRig) {
	_, files := x.files("locks", 65_536)
	x.fill(262_144, status.NoSpace, x.locker(x.tenant, files))
	x.must(x.operate(asking(wire.AskLocks, struct{}{})))
	x.must(x.revoke(x.tenant.name))
}

func tryAllLocks(x *limitRig) {
	const share, all = 250_000, 3_145_728
	var lockers []func(int) error
	for i := range all/share + 1 {
		_, files := x.files(fmt.Sprint(i), 64)
		lockers = append(lockers, x.locker(newHolder(x.t, x.m, "/own", wire.CredentialArgs{}), files))
	}
	lock := func(i int) error { return lockers[i/share](i % share) }
	x.each(all-1, lock)
	x.stopProbe() // whose lock counts, too
	x.must(lock(all - 1))
	x.crowded = true
	x.twice(func() { x.refused(lock(all), status.NoSpace) })
}

func tryMerge(x *limitRig) {
	source, _ := x.files("source", 16_384)
	x.files("target", 16_384)
	x.must(x.clone(source, "target"))
	x.own.mkfile(source, "more")
	x.must(x.clone(source, "target"))
}

func tryMergeOfXattrs(x *limitRig) {
	source, dirs := x.own.mkdir(x.dir, "source").Ino, make([]inode.Ino, 15)
	for i := range dirs {
		dirs[i] = x.own.mkdir(source, fmt.Sprint(i)).Ino
	}
	x.fillXattrs(dirs)
	x.must(x.clone(source, "target"))
	x.each(len(dirs), func(i int) error { return x.own.do(xattrOfSize(dirs[i], "user.0", 100)) })
	x.must(x.clone(source, "target"))
}

func tryOpenFiles(x *limitRig) {
	_, files := x.files("open", 65_000)
	for _, ino := range files {
		x.own.claims.Held = append(x.own.claims.Held, wire.Held{Ino: ino, Rights: inode.R | inode.W, Open: true})
	}
	x.failover()
	x.must(x.own.do(&wire.SessionClose{}))
}

func tryNumbers(x *limitRig) {
	x.must(x.own.do(&wire.Reserve{Count: 32_768}))
	x.twice(func() { x.refused(x.own.do(&wire.Reserve{Count: 1}), status.Invalid) })
	x.must(x.own.do(&wire.SessionClose{}))
}

func tryQuota(x *limitRig) {
	hard := map[string]*uint64{"inodes": new(uint64(10_000))}
	x.must(x.operate(asking(wire.AskSetQuota, wire.QuotaArgs{Of: wire.QuotaOfDir, Ino: uint64(x.dir), Hard: hard})))
	x.fill(10_000-1, status.QuotaExceeded, func(i int) error {
		return x.own.do(&wire.Make{Parent: x.dir, Name: fmt.Sprint(i), What: inode.File})
	})
}

func trySessions(x *limitRig) {
	for range 1024 - 1 {
		x.mount(x.tenant)
	}
	x.twice(func() { x.refused(x.tenant.dial(x.m).call(&wire.SessionOpen{}, nil), status.Access) })
	x.must(x.revoke(x.tenant.name))
}

func tryCredentials(x *limitRig) {
	name := func(i int) string { return fmt.Sprintf("n%063d", i) }
	x.fill(10_000-2, status.Invalid, func(i int) error { return x.addCredential(name(i), 64) })
	x.must(x.operate(asking(wire.AskCredentials, struct{}{})))
	x.each(4097, func(i int) error { return x.revoke(name(i)) })
}

func tryExports(x *limitRig) {
	load := func(n int) error {
		table := make(exports.Table, n)
		for i := range table {
			table[i] = exports.Line{Number: uint32(i + 1), From: exports.Everywhere, Path: "/" + fresh(100), Limits: auth.NoLimits}
		}
		table[n-1].Path = "/own"
		return x.operate(asking(wire.AskLoadExports, wire.LoadExportsArgs{Table: codec.Append(nil, &table)}))
	}
	enrol := func(i int) error { // on the loop, since all connections here have one address
		key, done := auth.NewKey(), make(chan error, 1)
		origin := state.Origin{Addr: exports.AddressOf(netip.AddrFrom4([4]byte{192, 0, 2, byte(i / 1024)}))}
		a := &credentials.Applicant{Key: key.Public(), Path: "/own", Origin: origin}
		x.m.in.post(func(l *loop) { l.credentials.Enrol(a, x.dir, func(err error) { done <- err }) })
		return <-done
	}
	x.must(load(4096))
	x.each(1024, enrol)
	x.refused(enrol(0), status.Access)
	x.fill(16_384-1024, status.Access, func(i int) error { return enrol(1024 + i) })
	x.must(load(4096))
}

func trySnaps(x *limitRig) {
	admin := newHolder(x.t, x.m, "/own", wire.CredentialArgs{Admin: new(true)})
	mt, at := x.mount(admin), wire.SnapArgs{Ino: uint64(x.dir)}
	create := func(dir inode.Ino) *wire.Admin {
		return asking(wire.AskSnapCreate, wire.SnapCreateArgs{SnapArgs: wire.SnapArgs{Ino: uint64(dir)}, Name: fresh(255)})
	}
	fill := func(n int, add func(i int) error) { // the rig has one failover
		x.each(n, add)
		x.refused(add(n), status.NoSpace)
	}
	fill(512, func(int) error { return mt.do(create(x.dir)) })
	x.fill(512, status.NoSpace, func(int) error { return x.operate(create(x.dir)) })
	var ids []inode.SnapID
	onLoop(x.m, func(l *loop) { ids = state.SnapsOf(l.st).IDs() })
	hold := func(id inode.SnapID, n int) error {
		return mt.do(asking(wire.AskSnapHold, wire.SnapHoldArgs{SnapArgs: at, ID: id, Hold: wire.SnapHold{Name: fresh(n)}}))
	}
	fill(32, func(int) error { return hold(ids[0], 64) })
	x.edge(64, status.Invalid, func(n int) error { return hold(ids[1], n) })
	x.must(mt.do(asking(wire.AskSnapList, wire.SnapListArgs{SnapArgs: at, Count: true})))
	x.must(mt.do(asking(wire.AskSnapRemove, wire.SnapRemoveArgs{SnapArgs: at, IDs: ids[2:]})))
	x.edge(500, status.Invalid, func(n int) error {
		schedule := &wire.SnapSchedule{Every: 3600, Keep: fmt.Sprint(n)}
		return mt.do(asking(wire.AskSnapPolicy, wire.SnapPolicyArgs{SnapArgs: at, Schedule: schedule}))
	})
	dirs := make([]inode.Ino, 256)
	for i := range dirs {
		dirs[i] = x.own.mkdir(x.dir, fresh(20)).Ino
	}
	fill(255, func(i int) error { return mt.do(create(dirs[i])) })
}

func tryClasses(x *limitRig) {
	x.fill(246, status.NoSpace, func(int) error { return x.addClass(fresh(255), "2 apart="+labels(64, 6)) })
}

func tryChunkservers(x *limitRig) {
	servers := make([]*fakeChunkd, 1024+1)
	for i := range servers {
		servers[i] = newFake(x.t, chunk.Server(i+1))
	}
	x.twice(func() {
		x.each(1024, func(i int) error { return servers[i].enter(x.m) })
		x.refused(servers[1024].enter(x.m), status.Busy)
		x.m.Status()
	})
}

func (x *limitRig) addVoters(n uint64) {
	start := func(id uint64) *wire.Admin {
		addr := ports.Free(x.t)
		l, err := metalog.Start(metalog.Config{
			Dir: x.t.TempDir(), Key: testKey, ID: id, RaftAddr: addr, Log: x.m.cfg.Log,
			Peers: map[uint64]string{1: x.peers[1], 2: x.peers[2], id: addr},
		})
		x.must(err)
		x.t.Cleanup(func() { _ = l.Close() })
		return asking(wire.AskAddVoter, wire.VoterArgs{ID: id, Addr: addr})
	}
	for id := uint64(4); id <= n; id++ {
		x.must(x.operate(start(id)))
		eventually(x.t, "the new one votes", func() bool {
			members := x.m.log.Members()
			k, _ := members.Find(id)
			return !k.Learner
		})
	}
	x.failover()
	x.stopProbe()
}

func tryHandshakes(x *limitRig) {
	x.twice(func() {
		x.each(256, func(int) error {
			conn, err := net.Dial("tcp", x.m.ClientAddr().String())
			if err == nil {
				x.t.Cleanup(func() { _ = conn.Close() })
			}
			return err
		})
		begun := time.Now()
		x.mount(x.tenant)
		x.refusal = fmt.Sprintf("none: the next caller waits for %d ms", time.Since(begun).Milliseconds())
	})
}

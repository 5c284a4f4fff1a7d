package system

import "testing"

// startForUsers starts a small cluster and gives the beginning of a script in which "as UID" runs a command as a user
// who is also in group 3000.
func startForUsers(t *testing.T) (*cluster, string) {
	needTool(t, "setpriv", "setfacl")
	c := start(t, "--servers", "1", "--goal", "1")
	c.openToUsers()
	return c, "export V=" + program + `; cd $M
		as() { local u=$1; shift; setpriv --reuid $u --regid $u --groups 3000 "$@"; }
		is() { test "$(stat -c '%a %u:%g' $1)" = "$2"; }
	`
}

// TestSnapshotRights: a merge stops at a directory that the user may not enter, and root in a container gets nothing
// that it could not create itself.
func TestSnapshotRights(t *testing.T) {
	c, words := startForUsers(t)
	c.sh(words + `mkdir -m 1777 scratch mine
		as 1001 sh -c 'mkdir -m 700 scratch/ann; mkdir -m 777 scratch/ann/bin; echo original > scratch/ann/bin/run'
		as 1002 sh -c 'mkdir -p mine/ann/bin; echo other > mine/ann/bin/run'
		fails as 1002 $V snapshot --replace mine/ann scratch; grep -qx original scratch/ann/bin/run

		mkdir dev; mknod dev/null c 1 3; echo x > dev/f; $V flags set undeletable dev/f
		confined() { setpriv --bounding-set -mknod,-linux_immutable,-sys_admin "$@"; }
		fails confined $V snapshot dev copy; test -e copy/f; test ! -e copy/null; rm copy/f
		fails confined $V quota set --inodes 1 dev
		$V snapshot dev whole; test -c whole/null; fails rm whole/f`)
}

// TestSnapshotRollback: copying a clone back with --replace restores attributes. It needs no quota for unchanged files,
// and no permission above its destination.
func TestSnapshotRollback(t *testing.T) {
	c, words := startForUsers(t)
	c.sh(words + `mkdir -p h/p/d backup; echo x > h/p/f; chown -R 1001:3000 h/p; head -c 6M /dev/urandom > h/p/big
		$V snapshot h/p backup/p; chmod -R 777 h/p; chown -R 1002:1002 h/p; setfacl -m u:7:rwx h/p/d
		$V quota set --size 10MiB h; $V snapshot --replace backup/p/ h/p
		is h/p/f '644 1001:3000'; is h/p/d '755 1001:3000'; is h/p '755 1001:3000'; test -z "$(getfacl -s h/p/d)"

		big=$(stat -c %i h/p/big); echo y > h/p/f
		as 1001 $V snapshot --replace backup/p/ h/p; grep -qx x h/p/f; test $(stat -c %i h/p/big) = $big

		mkdir top; echo z > top/new; $V snapshot top/ $M; grep -qx z new`)
}

// TestSnapshotQuotas: a snapshot is charged to the quotas in which it will count.
func TestSnapshotQuotas(t *testing.T) {
	c, words := startForUsers(t)
	c.sh(words + `chmod 1777 .; as 1001 sh -c 'mkdir -p s/sub proj/sub; head -c 2M /dev/urandom > s/sub/f; chgrp -R 3000 s'
		refused() { fails as 1001 $V snapshot "$@" 2> why; grep -q quota why; }
		$V quota set --size 1MiB proj/sub; refused s/ proj; test ! -e proj/sub/f
		$V quota set --user 1001 --size 3MiB .; refused s/sub/f one; $V quota remove --user 1001 .
		$V quota set --group 3000 --size 5MiB .; as 1001 $V snapshot s first; refused s second
		$V snapshot s backup`)
}

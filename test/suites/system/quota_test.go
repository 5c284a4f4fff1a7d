package system

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/varvefs/varve/conf"
)

// quotaSize returns the quota for TestQuota. VARVE_TEST_QUOTA, such as 1GiB, overrides it.
func quotaSize(t *testing.T) int64 {
	text := os.Getenv("VARVE_TEST_QUOTA")
	if text == "" {
		return 40 << 20
	}
	size, err := conf.ParseSize(text)
	if err != nil {
		t.Fatal(err)
	}
	return int64(size)
}

// TestQuota: eight writers on four mounts fill a directory. Each ends with EDQUOT, all together have no more than the
// quota and almost all of it, nothing that was accepted is lost, and what is removed can be written again at once.
func TestQuota(t *testing.T) {
	c := start(t)
	size := quotaSize(t)
	mounts := []string{c.mnt, c.second(), c.second(), c.second()}
	c.sh("mkdir $M/d")
	c.varve("quota", "set", "--length", fmt.Sprint(size), filepath.Join(c.mnt, "d"))
	const writers, block = 8, 128 << 10
	wrote, longest := make([]int64, writers), make([]time.Duration, writers)
	var wg sync.WaitGroup
	for i := range writers {
		wg.Go(func() {
			f, err := os.Create(filepath.Join(mounts[i%len(mounts)], "d", fmt.Sprint(i)))
			if err != nil {
				t.Error(err)
				return
			}
			p := bytes.Repeat([]byte{byte('a' + i)}, block)
			for err == nil {
				var n int
				begun := time.Now()
				n, err = f.Write(p)
				wrote[i] += int64(n)
				longest[i] = max(longest[i], time.Since(begun))
			}
			if !errors.Is(err, syscall.EDQUOT) {
				t.Errorf("writer %d ends with %v", i, err)
			}
			if err := errors.Join(f.Sync(), f.Close()); err != nil {
				t.Errorf("writer %d: what was accepted: %v", i, err)
			}
		})
	}
	wg.Wait()
	sum := int64(0)
	for i, n := range wrote {
		sum += n
		b, err := os.ReadFile(filepath.Join(mounts[(i+1)%len(mounts)], "d", fmt.Sprint(i)))
		if err != nil || int64(len(b)) != n || len(bytes.Trim(b, string(rune('a'+i)))) > 0 {
			t.Errorf("file %d has %d of %d bytes, or others: %v", i, len(b), n, err)
		}
	}
	t.Logf("%d of %d bytes were accepted; the longest writes took %v", sum, size, longest)
	if sum > size || sum < size-writers*block {
		t.Errorf("%d bytes were accepted under a quota of %d", sum, size)
	}
	var fs syscall.Statfs_t
	if err := syscall.Statfs(filepath.Join(mounts[1], "d"), &fs); err != nil {
		t.Fatal(err)
	}
	if total, free := int64(fs.Blocks)*int64(fs.Bsize), int64(fs.Bavail)*int64(fs.Bsize); total > size || total < size-block || free > size-sum {
		t.Errorf("df shows %d bytes, %d free", total, free)
	}
	if err := os.Remove(filepath.Join(mounts[2], "d", "0")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(mounts[3], "d", "again"), make([]byte, wrote[0]), 0o644); err != nil {
		t.Errorf("what was removed cannot be written again: %v", err)
	}
}

// TestQuotaOfUser: a user's quota applies in every directory. The user can see it, but not change it.
func TestQuotaOfUser(t *testing.T) {
	needTool(t, "setpriv")
	c := start(t)
	c.openToUsers()
	const user = "12345"
	c.sh("mkdir -m 777 $M/a $M/b; echo x > $M/a/roots")
	c.varve("quota", "set", "--user", user, "--inodes", "5", "--soft-length", "1kB", c.mnt)
	as := "setpriv --reuid " + user + " --regid " + user + " --clear-groups "
	c.sh(as + `sh -c 'touch $M/a/1 $M/b/2 && mkdir $M/b/3 && ln -s x $M/a/4 && touch $M/a/5 && ! touch $M/b/6 2>/dev/null'
		touch $M/b/roots`)
	list := c.varve("quota", "list", c.mnt)
	if !strings.Contains(list, "user "+user) || !strings.Contains(list, "full") {
		t.Errorf("the list is\n%s", list)
	}
	c.sh(as + program + " quota list $M | grep -q 'user " + user + " *inodes *5 *- *5 *full'")
	c.sh("! " + as + program + " quota set --user " + user + " --inodes 50 $M 2> $M/why; grep -q 'only root may' $M/why")
	c.sh(program + " quota usage --sort inodes --top 2 $M | tail -1 | grep -q 'group " + user + " *5 '") // root has 6
	// Three lines: the heading, the user and the group.
	c.sh("test $(" + as + program + " quota usage $M | wc -l) = 3")
	c.sh(as + "rm $M/a/1; " + as + "touch $M/b/6; ! " + as + "touch $M/b/7")
}

// TestGroupsOfTools: a tool's permissions also depend on the caller's groups.
func TestGroupsOfTools(t *testing.T) {
	needTool(t, "setpriv")
	c := start(t)
	c.openToUsers()
	c.sh("mkdir -m 750 $M/team; echo x > $M/team/f; chgrp 4321 $M/team")
	as := "setpriv --reuid 12345 --regid 12345 "
	c.sh(as + "--groups 4321 " + program + " filepaths $M/team/f | grep -q team/f")
	c.sh("! " + as + "--clear-groups " + program + " filepaths $M/team/f 2>/dev/null")
}

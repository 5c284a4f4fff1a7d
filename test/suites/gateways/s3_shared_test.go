package gateways

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"
)

// wantKeys compares the listing of the bucket.
func (s *s3Site) wantKeys(g *s3Gateway, want string) {
	s.t.Helper()
	_, listing, err := g.Get(bucket + "?list-type=2")
	var keys []string
	for _, m := range regexp.MustCompile(`<Key>(.*?)</Key>`).FindAllSubmatch(listing, -1) {
		keys = append(keys, string(m[1]))
	}
	if got := strings.Join(keys, " "); err != nil || got != want {
		s.t.Errorf("the bucket has %q (%v), want %q", got, err, want)
	}
}

// TestS3SharedBucket: with the manual's recipe a user and the gateway change each other's files. What the manual warns of
// still happens, and its remedy ends that.
func TestS3SharedBucket(t *testing.T) {
	s, _ := startS3(t)
	share := strings.ReplaceAll(s.recipe("setfacl"), "team", "4000")
	s.sh(share)
	s.settings = strings.Fields(s.recipe("VGW_DIR_PERMS"))
	g := s.gateway("b")
	user := func(script string) {
		t.Helper()
		s.sh("cd $M/s3/buckets/backups; setpriv --reuid 4001 --regid 4001 --groups 4000 sh -ec 'umask 077; " + script + "'")
	}

	user("mkdir ann; echo hers > ann/a; echo hers > ann/b")
	s.wantObject(g, bucket+"/ann/a", "hers\n")
	s.must(errors.Join(g.Put(bucket+"/ann/a", nil, nil), g.Put(bucket+"/in/x", nil, nil)))
	s.must(putParts(g, bucket+"/in/parts", 5<<20, 1))
	user("echo more >> in/x; echo more >> in/parts; echo hers > in/y; rm in/parts")
	s.wantKeys(g, "ann/a ann/b in/x in/y")

	user("chmod 600 ann/b; chmod 755 ann")
	s.wantKeys(g, "ann/a in/x in/y")
	s.wantRefusal("ExistingObjectIsDirectory", g.Put(bucket+"/ann/c", nil, nil))
	user("mkdir -m 700 private; echo hers > private/d")
	_, _, err := g.Get(bucket + "?list-type=2")
	s.wantRefusal("InternalError", err)

	s.sh(share)
	s.must(g.Put(bucket+"/ann/c", nil, nil))
	s.wantKeys(g, "ann/a ann/b ann/c in/x in/y private/d")
}

// A DELETE removes the directories that it leaves empty, and so can fail a PUT. A directory object prevents that.
func TestS3PutBesideDelete(t *testing.T) {
	s, a := startS3(t)
	gateways := []*s3Gateway{a, s.gateway("b")}
	putAndDelete := func(g *s3Gateway, path string) error {
		err := g.Put(bucket+path, nil, []byte("x"))
		if err == nil {
			_, err = g.Do(http.MethodDelete, bucket+path, nil, nil, io.Discard)
		}
		return err
	}
	s.must(a.Put(bucket+"/jobs/today/", nil, nil))
	s.must(putAndDelete(a, "/jobs/yesterday/lock"))
	s.must(together(len(gateways), func(i int) (err error) {
		for n := 0; n < 100 && err == nil; n++ {
			err = putAndDelete(gateways[i], fmt.Sprint("/jobs/today/", i))
		}
		return err
	}))
	s.sh(`[ "$(ls $M/s3/buckets/backups/jobs)" = today ]`)
}

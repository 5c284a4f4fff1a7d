package gateways

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/varvefs/varve/test/rig/process"
)

// s3Jobs has a script for each S3 client, which is run repeatedly with a new number $N. Only restic cannot be kept from
// retrying a request, but it reports its retries.
var s3Jobs = map[string]string{
	"aws": `aws s3 sync --quiet tree s3://backups/aws$N; diff -r tree $B/aws$N
		aws s3 cp --quiet s3://backups/aws$N/large s3://backups/aws$N/copy
		aws s3 sync --quiet s3://backups/aws$N aws$N; cmp tree/large aws$N/copy; diff -r -x copy tree aws$N`,
	"rclone": `rclone sync --s3-upload-cutoff 5M tree gw:backups/rclone$N; rclone check --download tree gw:backups/rclone$N
		diff -r tree $B/rclone$N; rclone delete gw:backups/rclone$N; [ ! -e $B/rclone$N/large ]`,
	"restic": `head -c 3M /dev/urandom > changing; restic backup -q tree changing; restic check -q --read-data
		restic restore -q latest --target restic$N; diff -r tree restic$N/tree; cmp changing restic$N/changing`,
}

// TestS3Clients has a failover and a reload strike while the clients are at work.
func TestS3Clients(t *testing.T) {
	s, g := startS3(t)
	s.sh(g.clients() + `mkdir -p 'tree/a b/ü'; head -c 20M /dev/urandom > tree/large; touch tree/empty
		for i in {1..30}; do head -c ${i}000 /dev/urandom > "tree/a b/ü/$i"; done; restic init`)
	var jobs []*process.Process
	for name, job := range s3Jobs {
		loop := fmt.Sprintf("for ((N = 0; ; N++)); do\n%s\n[ ! -e stop ] || break; done", job)
		jobs = append(jobs, s.background(name, s.script(t.Context(), g.clients()+loop)))
	}
	for _, strike := range []func(){s.failover, func() { s.reload(g.dir) }} {
		s.must(jobs[0].Await("a client writes", func() bool { return g.writing() > 0 }))
		finish := s.beginPut(g, bucket+"/slow")
		strike()
		s.must(finish(nil))
		s.wantObject(g, bucket+"/slow", strings.Repeat("new ", 150_000))
	}
	s.must(os.WriteFile(filepath.Join(s.work, "stop"), nil, 0o644))
	for _, job := range jobs {
		if s.must(job.Result()); strings.Contains(job.Log(), "retrying") {
			t.Error(job.Log())
		}
	}
	s.sh(g.clients() + `cp -r tree $B/files; aws s3 sync --quiet s3://backups/files files; diff -r tree files
		rclone check --download tree gw:backups/files`)
}

func TestS3TwoGateways(t *testing.T) {
	s, a := startS3(t)
	gateways := []*s3Gateway{a, s.gateway("b")}
	parts := []string{strings.Repeat("a", 5<<20), strings.Repeat("b", 5<<20), "end"}
	upload, err := a.Begin(bucket+"/parts", len(parts))
	s.must(err)
	s.must(together(len(parts), func(i int) error { return gateways[i%2].PutPart(upload, i, []byte(parts[i])) }))
	s.must(gateways[1].Complete(upload))
	s.wantObject(a, bucket+"/parts", strings.Join(parts, ""))

	const rivals, rounds = 4, 25
	for round := range rounds {
		key, winners := fmt.Sprint(bucket, "/once/", round), make(chan string, rivals)
		s.must(together(rivals, func(i int) error {
			won, err := putIf(gateways[i%2], key, "If-None-Match", "*", i)
			if won {
				winners <- strconv.Itoa(i)
			}
			return err
		}))
		if len(winners) != 1 {
			t.Fatalf("%d clients have created %s", len(winners), key)
		}
		s.wantObject(gateways[round%2], key, <-winners)
	}

	var added atomic.Int64
	s.must(a.Put(bucket+"/counter", nil, []byte("0")))
	s.must(together(rivals, func(i int) error {
		for added.Load() < rivals*rounds {
			header, text, err := gateways[i%2].Get(bucket + "/counter")
			n, malformed := strconv.Atoi(string(text))
			if err != nil || malformed != nil {
				return errors.Join(err, malformed)
			}
			if won, err := putIf(gateways[i%2], bucket+"/counter", "If-Match", header.Get("ETag"), n+1); err != nil {
				return err
			} else if won {
				added.Add(1)
			}
		}
		return nil
	}))
	s.wantObject(a, bucket+"/counter", fmt.Sprint(added.Load()))
}

func together(n int, job func(i int) error) error {
	var all sync.WaitGroup
	errs := make([]error, n)
	for i := range n {
		all.Go(func() { errs[i] = job(i) })
	}
	all.Wait()
	return errors.Join(errs...)
}

func putIf(g *s3Gateway, path, condition, etag string, value int) (won bool, err error) {
	err = g.Put(path, http.Header{condition: {etag}}, []byte(strconv.Itoa(value)))
	if refusal(err) == "PreconditionFailed" {
		return false, nil
	}
	return err == nil, err
}

// putParts uploads an object in parts of these sizes.
func putParts(g *s3Gateway, path string, sizes ...int) error {
	upload, err := g.Begin(path, len(sizes))
	for i := 0; i < len(sizes) && err == nil; i++ {
		err = g.PutPart(upload, i, []byte(strings.Repeat("p", sizes[i])))
	}
	if err != nil {
		return err
	}
	return g.Complete(upload)
}

func TestS3TrashAndQuota(t *testing.T) {
	s, g := startS3(t)
	replace := func() string {
		s.must(errors.Join(g.Put(bucket+"/file", nil, []byte("old")), putParts(g, bucket+"/file", 5<<20, 1)))
		return s.sh(`[ ! -e $M/.trash/s3 ] || find $M/.trash/s3 -type f -printf 'has %s\n'`)
	}
	if trash := replace(); strings.Contains(trash, "has ") {
		t.Errorf("the trash has something:\n%s", trash)
	}
	s.sh(strings.Replace(s.recipe("quota set"), "10TiB", "20MiB", 1) + "rm file; varve trash purge file")
	if trash := replace(); strings.Count(trash, "has ") != 1 || !strings.Contains(trash, "has 3\n") {
		t.Errorf("the trash should have just the old object:\n%s", trash)
	}

	for _, key := range []string{"/file", "/new"} {
		s.wantRefusal("QuotaExceeded", g.Put(bucket+key, nil, make([]byte, 16<<20)))
	}
	s.wantRefusal("QuotaExceeded", putParts(g, bucket+"/file", 5<<20, 5<<20)) // the parts fit, but not twice
	s.wantObject(g, bucket+"/file", strings.Repeat("p", 5<<20+1))
	_, _, err := g.Get(bucket + "/new")
	s.wantRefusal("NoSuchKey", err)
	s.must(g.Put(bucket+"/new", nil, make([]byte, 1<<20)))
}

// TestS3SharesLargeParts: parts of 64 MiB become the object's chunks.
func TestS3SharesLargeParts(t *testing.T) {
	s, g := startS3(t)
	written := func() (n int) {
		_, rest, _ := strings.Cut(s.sh(fmt.Sprintf("cat /proc/%d/io", s.Processes(g.dir)[0])), "wchar:")
		_, err := fmt.Sscan(rest, &n)
		s.must(err)
		return n
	}
	parts := []string{strings.Repeat("a", 64<<20), strings.Repeat("b", 20<<20)}
	upload, err := g.Begin(bucket+"/large", len(parts))
	s.must(err)
	start := written()
	s.must(together(len(parts), func(i int) error { return g.PutPart(upload, i, []byte(parts[i])) }))
	before := written()
	s.must(g.Complete(upload))
	if parts, again := before-start, written()-before; parts < 84<<20 || again > 1<<20 {
		t.Errorf("the mount has sent %d bytes for the parts, and %d to complete them", parts, again)
	}
	s.wantObject(g, bucket+"/large", strings.Join(parts, ""))
}

func TestS3Confinement(t *testing.T) {
	s, g := startS3(t)
	s.sh(g.clients() + `echo secret > $M/outside; [ "$(ls a)" = $'buckets\nusers' ]; fails touch a/by-root
		install -d -o 907 $M/s3/buckets/other; echo text | tee $M/s3/buckets/other/file > $B/file
		ln -s ../../users/users.json $B/users; ln -s $PWD/s3.key $B/key
		aws s3 ls s3://backups | grep file`)
	s.wantObject(g, bucket+"/file", "text\n")
	for _, path := range []string{bucket + "/users", bucket + "/key", "/other/file"} {
		if _, text, err := g.Get(path); refusal(err) == "" {
			t.Errorf("alice reads %s: %.20q, %v", path, text, err)
		}
	}
	stranger := g.Client
	stranger.Secret = "wrong"
	s.wantRefusal("SignatureDoesNotMatch", stranger.Put(bucket+"/file", nil, nil))

	if s.ignoresFilter = true; s.prepare(g.dir) == nil {
		t.Error("the service starts without its ban on ftruncate")
	}
	s.ignoresFilter = false
	for i, options := range []string{"dirsync", "nosymfollow"} {
		if s.prepare(s.mount(fmt.Sprint("unsafe", i), "-o", options)) == nil {
			t.Errorf("the service starts on a mount that has only %s", options)
		}
	}
}

// Current SDKs send a checksum after the object. The gateway answers without reading the end of such a request, so it
// must close the connection, or it would take the rest for the next request.
func TestS3TrailingChecksum(t *testing.T) {
	s, g := startS3(t)
	req, err := http.NewRequest(http.MethodPut, g.URL+bucket+"/key", strings.NewReader("1\r\nx\r\n0\r\nx-amz-checksum-crc32:jNwWgw==\r\n\r\n"))
	s.must(err)
	req.TransferEncoding, req.Header = []string{"chunked"}, http.Header{
		"Content-Encoding": {"aws-chunked"}, "X-Amz-Content-Sha256": {"STREAMING-UNSIGNED-PAYLOAD-TRAILER"},
		"X-Amz-Decoded-Content-Length": {"1"}, "X-Amz-Trailer": {"x-amz-checksum-crc32"},
	}
	g.Sign(req)
	var text bytes.Buffer
	s.must(req.Write(&text))
	conn, err := tls.Dial("tcp", req.URL.Host, g.HTTP.Transport.(*http.Transport).TLSClientConfig)
	s.must(err)
	defer conn.Close()
	s.must(conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = conn.Write(bytes.TrimSuffix(text.Bytes(), []byte("0\r\n\r\n")))
	s.must(err)
	answer, err := http.ReadResponse(bufio.NewReader(conn), req)
	s.must(err)
	defer answer.Body.Close()
	if answer.StatusCode != http.StatusOK || !answer.Close {
		t.Errorf("the answer is %q; it ends the connection: %v", answer.Status, answer.Close)
	}
	s.wantObject(g, bucket+"/key", "x")
}

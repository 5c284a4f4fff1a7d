package gateways

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/varvefs/varve/test/rig/process"
	"github.com/varvefs/varve/test/rig/s3client"
	"github.com/varvefs/varve/test/rig/testbed"
)

// s3Site is a site that is set up as the manual's page on S3 says, with the user alice and her bucket.
type s3Site struct {
	ignoresFilter bool // skips SystemCallFilter, as a systemd without seccomp does

	*site
	gateways int      // started so far
	settings []string // further lines of s3.env
}

// s3Gateway imitates a host with a mount and the S3 service. Its S3 client is the user alice.
type s3Gateway struct {
	s3client.Client
	*process.Process
	dir string
}

const bucket = "/backups"

func startS3(t *testing.T) (*s3Site, *s3Gateway) {
	t.Helper()
	s := &s3Site{site: startSite(t)}
	installed, err := filepath.Abs(filepath.Join(testbed.Source, "bin/versitygw")) // by 'make test-gateways'
	s.must(err)
	s.sh(s.recipe("client add") + `
		openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost \
			-addext subjectAltName=DNS:localhost -keyout s3.key -out s3.crt
		chmod 644 s3.key; install ` + installed + ` .`)
	g := s.gateway("a")
	s.sh("export SSL_CERT_FILE=s3.crt PATH=$PATH:$PWD\n" + strings.ReplaceAll(s.recipe("create-user"), "https://s3.example.com:7070", g.URL))
	return s, g
}

// localize replaces the manual's paths in text by those of the test.
func (s *s3Site) localize(text string) string {
	return strings.NewReplacer("/mnt/varve", s.mnt, "/etc/varve", s.work, "/usr/local/bin", s.work).Replace(text)
}

func (s *s3Site) recipe(word string) string { return s.localize(recipe(s.t, "operating/s3.md", word)) }

// unit returns the values of a key in varve-s3.service, adapted to a mount on dir.
func (s *s3Site) unit(key, dir string) (values []string) {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(testbed.Source, "packaging/systemd/varve-s3.service"))
	s.must(err)
	for _, m := range regexp.MustCompile(`(?m)^`+key+`=-?(.*)`).FindAllStringSubmatch(s.localize(string(text)), -1) {
		values = append(values, strings.NewReplacer("/mnt/s3", dir, "$$", "$", "%%", "%").Replace(m[1]))
	}
	return values
}

// command turns a command line of varve-s3.service into a command, as systemd would run it.
func (s *s3Site) command(line, dir string) *exec.Cmd {
	s.t.Helper()
	cmd := exec.Command("/bin/sh", "-c", "exec "+line)
	if slices.Contains(s.unit("SystemCallFilter", dir), "~ftruncate") && !s.ignoresFilter {
		cmd.Path, cmd.Args = "/proc/self/exe", append([]string{withoutFtruncate}, cmd.Args...)
	}
	id, err := strconv.Atoi(regexp.MustCompile(`--uid (\d+) .* ` + s.unit("User", dir)[0]).FindStringSubmatch(s.recipe("useradd"))[1])
	s.must(err)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(id), Gid: uint32(id)}}
	cmd.Dir, cmd.Env = "/", strings.Fields(s.unit("Environment", dir)[0]+" "+s.recipe("VGW_PORT"))
	return cmd
}

// prepare runs what the service does before it starts the gateway.
func (s *s3Site) prepare(dir string) error {
	for _, line := range s.unit("ExecStartPre", dir) {
		if out, err := s.command(line, dir).CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", line, err, out)
		}
	}
	return nil
}

// withoutFtruncate is the name under which the test binary calls execWithoutFtruncate.
const withoutFtruncate = "without-ftruncate"

// execWithoutFtruncate does what the service's SystemCallFilter has systemd do.
func execWithoutFtruncate(args []string) error {
	runtime.LockOSThread()
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FTRUNCATE, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(program))); errno != 0 {
		return errno
	}
	return unix.Exec(args[0], args, os.Environ())
}

// gateway starts a new mount and an S3 gateway on it, as the boot of a gateway's host would.
func (s *s3Site) gateway(name string) *s3Gateway {
	s.t.Helper()
	return s.serve(s.mountByFstab(name))
}

// mountByFstab mounts with the options of the fstab line in the manual's page on S3.
func (s *s3Site) mountByFstab(name string) (dir string) {
	s.t.Helper()
	return s.mount(name, "-o", strings.Fields(s.recipe("credential="))[3])
}

// serve starts an S3 gateway for the mount on dir, on a port of its own.
func (s *s3Site) serve(dir string) *s3Gateway {
	s.t.Helper()
	g := &s3Gateway{dir: dir}
	s.must(s.prepare(g.dir))
	port, cmd := 7070+s.gateways, s.command(s.unit("ExecStart", g.dir)[0], g.dir)
	s.gateways++
	cmd.Env = append(append(cmd.Env, s.settings...), fmt.Sprint("VGW_PORT=127.0.0.1:", port))
	g.Process = s.background(filepath.Base(dir)+"-gateway", cmd)

	certificate, err := os.ReadFile(filepath.Join(s.work, "s3.crt"))
	s.must(err)
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(certificate)
	g.Client = s3client.Client{
		URL: fmt.Sprint("https://localhost:", port), User: "alice", Secret: "ALICE-SECRET",
		HTTP: &http.Client{Transport: &http.Transport{TLSClientConfig: trust, MaxIdleConnsPerHost: 32}},
	}
	s.must(g.Await("the gateway answers", func() bool {
		_, _, err := g.Get("/")
		return err == nil || refusal(err) != ""
	}))
	return g
}

// clients returns the start of a script in which aws, rclone (remote gw:) and restic act as alice. $B is her bucket on
// the site's mount.
func (g *s3Gateway) clients() string {
	return fmt.Sprintf(`unset AWS_CA_BUNDLE
		export URL=%s AWS_ACCESS_KEY_ID=%s AWS_SECRET_ACCESS_KEY=%s AWS_DEFAULT_REGION=us-east-1
		export SSL_CERT_FILE=$PWD/s3.crt AWS_PAGER= AWS_MAX_ATTEMPTS=1 B=$M/s3/buckets/backups
		export RCLONE_CONFIG=/dev/null RCLONE_CONFIG_GW_TYPE=s3 RCLONE_CONFIG_GW_PROVIDER=Other RCLONE_CONFIG_GW_ENV_AUTH=true
		export RCLONE_CONFIG_GW_ENDPOINT=$URL RCLONE_S3_NO_CHECK_BUCKET=true RCLONE_RETRIES=1 RCLONE_LOW_LEVEL_RETRIES=1
		export RESTIC_REPOSITORY=s3:$URL/backups/restic RESTIC_PASSWORD=secret
		aws() { /usr/bin/aws --endpoint-url $URL --ca-bundle $SSL_CERT_FILE "$@"; }
		`, g.URL, g.User, g.Secret)
}

// refusal is the code with which a gateway has refused a request, or empty.
func refusal(err error) string {
	var refused s3client.Error
	errors.As(err, &refused)
	return refused.Code
}

func (s *s3Site) wantRefusal(code string, err error) {
	s.t.Helper()
	if refusal(err) != code {
		s.t.Errorf("got %v, want %s", err, code)
	}
}

func (s *s3Site) wantObject(g *s3Gateway, path, want string) {
	s.t.Helper()
	if _, got, err := g.Get(path); err != nil || string(got) != want {
		s.t.Errorf("%s has %d bytes, %.20q (%v); want %d, %.20q", path, len(got), got, err, len(want), want)
	}
}

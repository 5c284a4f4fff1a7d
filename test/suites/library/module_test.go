package library

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/inode"
	"github.com/varvefs/varve/test/rig"
	"github.com/varvefs/varve/wire"
)

const program = "testdata/hello/main.go"

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	must(t, err)
	return string(text)
}

// The manual's program builds in another module without tags or FUSE, and runs without root.
func TestProgramOfAnotherModule(t *testing.T) {
	const module, nobody = "github.com/varvefs/varve", 65534
	cluster := rig.Start(t, rig.Options{Servers: 1})
	root := fsys.New(cluster.Client(t), inode.Cred{})
	must(t, root.Mkdir(t.Context(), "app", 0o700), root.Chown(t.Context(), "app", 1000, 1000))
	top, err := root.Open(t.Context(), ".")
	must(t, err)
	must(t, top.Sync(), top.Close())

	dir := t.TempDir()
	source, err := filepath.Abs("../../..")
	must(t, err)
	for name, text := range map[string]string{
		"go.mod": strings.Replace(read(t, "../../../go.mod"), module, "example.com/hello", 1) +
			fmt.Sprintf("require %s v0.0.0\nreplace %[1]s => %q\n", module, source),
		"go.sum":     read(t, "../../../go.sum"),
		"main.go":    read(t, program),
		"credential": read(t, cluster.AddCredential(t, wire.CredentialArgs{Name: "app", Path: new("/app")})),
	} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	run := func(cmd *exec.Cmd) string {
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-trimpath", "GOPROXY=off", "GOWORK=off")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", cmd, err, out)
		}
		return string(out)
	}
	run(exec.Command("go", "build"))
	if packages := run(exec.Command("go", "list", "-deps")); strings.Contains(packages, "fuse") {
		t.Errorf("the program is made of:\n%s", packages)
	}
	hello := exec.Command("./hello", "credential")
	if os.Geteuid() == 0 {
		must(t, os.Chmod(filepath.Dir(dir), 0o755))
		for _, name := range []string{".", "hello", "credential"} {
			must(t, os.Chown(filepath.Join(dir, name), nobody, nobody))
		}
		hello.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	}
	run(hello)
	if text, err := root.ReadFile(t.Context(), "app/hello.txt"); string(text) != "hello, world\n" {
		t.Errorf("%q, %v", text, err)
	}
}

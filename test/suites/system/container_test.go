package system

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// containerScript mounts on $2, prepares a directory, and changes it after a line of input. As the first process of its
// PID namespace it then takes all others with it.
const containerScript = `set -e
"$1" mount "$2" --config "$3" --state "$4" --log-file "$5"
mkdir "$2/d" "$2/d/warm"; cd "$2/d"; touch f; sync f .
echo ready; read -r _
mkdir a; mv a b; mkdir b/c; : >b/g; chmod 600 b/g; ln -s g b/s; rm f; echo text >b/unsynced
cd /; echo done`

// TestKilledContainer: a mount that is killed together with its IPC namespace, while no master answers, loses no change
// of names or attributes, and the next mount reports its unsynced writes.
func TestKilledContainer(t *testing.T) {
	needTool(t, "unshare")
	for name, setup := range map[string]string{"shared memory": "", "none": "echo 0 >/proc/sys/kernel/shmmni\n"} {
		t.Run(name, func(t *testing.T) {
			c, state, dir := start(t, "--servers", "1", "--goal", "1"), t.TempDir(), t.TempDir()
			cmd := exec.Command("unshare", "--ipc", "--pid", "--mount-proc", "--kill-child", "sh", "-c",
				setup+containerScript, "sh", program, dir, c.Config(), state, filepath.Join(c.Dir, "container.log"))
			cmd.Stderr = os.Stderr
			in, err := cmd.StdinPipe()
			c.must(err)
			out, err := cmd.StdoutPipe()
			c.must(err)
			c.must(cmd.Start())
			kill := func() { _ = cmd.Process.Kill() } // it has ended unless the test fails
			t.Cleanup(kill)
			defer time.AfterFunc(time.Minute, kill).Stop()
			lines := bufio.NewScanner(out)
			if !lines.Scan() {
				t.Fatal("no mount: ", cmd.Wait())
			}
			c.stop("master")
			_, err = in.Write([]byte("\n"))
			c.must(err)
			lines.Scan()
			c.must(cmd.Wait())
			c.kill("master") // the stopped master dies with the requests unread in its socket

			c.must(c.Mount(nil, dir, "--state", state))
			t.Cleanup(func() { c.must(c.Unmount(dir)) })
			const want = "b\nb/c\nb/g\nb/s\nb/unsynced\nwarm\n600\nreported\n"
			got := c.sh("cd " + dir + "/d; find * | sort; stat -c %a b/g; sync b/unsynced 2>/dev/null || echo reported")
			if got != want {
				t.Errorf("the next mount has\n%swant\n%s", got, want)
			}
		})
	}
}

package fsys_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"syscall"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/inode"
)

// The variable CREDENTIAL names a file that 'varve client add' has written.
func Example() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{Credential: os.Getenv("CREDENTIAL")})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)

	root := fsys.New(c, inode.Cred{Uid: 1000, Gid: 1000})
	if err := root.WriteFile(ctx, "hello.txt", []byte("hello, world"), 0o644); err != nil {
		log.Fatal(err)
	}
	text, err := root.ReadFile(ctx, "hello.txt")
	fmt.Println(string(text), err)
	// Output: hello, world <nil>
}

func ExampleRoot_As() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{Credential: os.Getenv("CREDENTIAL")})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)

	ann := fsys.New(c, inode.Cred{Uid: 1000, Gid: 1000})
	if err := ann.WriteFile(ctx, "diary", nil, 0o600); err != nil {
		log.Fatal(err)
	}
	_, err = ann.As(inode.Cred{Uid: 1001, Gid: 1001}).ReadFile(ctx, "diary")
	fmt.Println(err)
	// Output: open diary: permission denied
}

func ExampleRoot_ReplaceFile() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{Credential: os.Getenv("CREDENTIAL")})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)

	root := fsys.New(c, inode.Cred{Uid: 1000, Gid: 1000})
	err = root.ReplaceFile(ctx, "settings", 0o644, func(f *fsys.File) error {
		if _, err := fmt.Fprintln(f, "color = blue"); err != nil {
			return err
		}
		return f.SetXattr("user.version", []byte("2"))
	})
	if err != nil {
		log.Fatal(err)
	}
	version, err := root.GetXattr(ctx, "settings", "user.version")
	fmt.Println(string(version), err)
	// Output: 2 <nil>
}

func ExampleRoot_FS() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{Credential: os.Getenv("CREDENTIAL")})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)

	root := fsys.New(c, inode.Cred{Uid: 1000, Gid: 1000})
	if err := root.MkdirAll(ctx, "photos/2026/may", 0o755); err != nil {
		log.Fatal(err)
	}
	fmt.Println(fs.Glob(root.FS(ctx), "photos/*/*"))
	// Output: [photos/2026/may] <nil>
}

func ExampleFile_ReadRanges() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{Credential: os.Getenv("CREDENTIAL")})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)

	root := fsys.New(c, inode.Cred{Uid: 1000, Gid: 1000})
	if err := root.WriteFile(ctx, "records", []byte("one two three"), 0o644); err != nil {
		log.Fatal(err)
	}
	f, err := root.Open(ctx, "records")
	if err != nil {
		log.Fatal(err)
	}
	defer f.Close()
	ranges := []fsys.Range{{Off: 8, Buf: make([]byte, 100)}, {Off: 0, Buf: make([]byte, 3)}}
	if err := f.ReadRanges(ranges); err != nil && err != io.EOF {
		log.Fatal(err)
	}
	for _, r := range ranges {
		fmt.Printf("%s\n", r.Buf[:r.N])
	}
	// Output:
	// three
	// one
}

func ExampleFile_Flock() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{Credential: os.Getenv("CREDENTIAL")})
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close(ctx)

	f, err := fsys.New(c, inode.Cred{Uid: 1000, Gid: 1000}).Create(ctx, "job.lock")
	if err != nil {
		log.Fatal(err)
	}
	defer f.Close() // frees the lock
	switch err := f.Flock(ctx, syscall.LOCK_EX|syscall.LOCK_NB); {
	case errors.Is(err, syscall.EWOULDBLOCK):
		fmt.Println("the job runs elsewhere")
	case err != nil:
		log.Fatal(err)
	default:
		fmt.Println("the job runs here")
	}
	// Output: the job runs here
}

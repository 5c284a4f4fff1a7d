package main

import (
	"context"
	"errors"
	"log"
	"os"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/client/fsys"
	"github.com/varvefs/varve/inode"
)

func main() {
	ctx := context.Background()
	c, err := client.Connect(ctx, client.Config{Credential: os.Args[1]})
	if err != nil {
		log.Fatal(err)
	}
	root := fsys.New(c, inode.Cred{Uid: 1000, Gid: 1000})
	err = root.WriteFile(ctx, "hello.txt", []byte("hello, world\n"), 0o644)
	if err := errors.Join(err, c.Close(ctx)); err != nil {
		log.Fatal(err)
	}
}

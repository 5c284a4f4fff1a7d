package library

import (
	"context"
	"encoding/hex"
	"errors"
	"os"
	"strings"

	"github.com/varvefs/varve/client"
	"github.com/varvefs/varve/wire"
)

func hello(ctx context.Context, masters []string, keyFile string) (text string, err error) {
	digits, err := os.ReadFile(keyFile)
	if err != nil {
		return "", err
	}
	key, err := hex.DecodeString(strings.TrimSpace(string(digits)))
	if err != nil {
		return "", err
	}
	c, err := client.Connect(ctx, client.Config{Masters: masters, Key: key, Host: "example"})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, c.Close(ctx)) }()

	name := wire.Make{Parent: c.Root(), Name: "hello.txt", Mode: 0o644, Uid: 1000, Gid: 1000}
	_, f, err := c.Create(ctx, name, uint32(os.O_RDWR|os.O_EXCL))
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, err := f.WriteAt(ctx, []byte("hello, world\n"), 0, client.WriteFlags{}); err != nil {
		return "", err
	}
	if err := f.Sync(ctx, false); err != nil {
		return "", err
	}

	buf := make([]byte, 64)
	n, err := f.ReadAt(ctx, buf, 0) // at the end of the file n is short, and err is nil
	return string(buf[:n]), err
}

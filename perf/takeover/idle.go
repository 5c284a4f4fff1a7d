package main

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"

	"github.com/varvefs/varve/client"
)

// idleVariable makes this program the process that holds the sessions of --sessions; its value is the cluster key.
// They share one process: hundreds of them would leave the masters no processor.
const idleVariable = "TAKEOVER_IDLE"

// startIdle opens the sessions on the client's host. They end with that host.
func (b *bench) startIdle() error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	c := exec.Command(self, "--sessions", strconv.Itoa(*sessions), "--key="+strconv.FormatBool(*keyed))
	c.Env, c.Stderr = append(os.Environ(), idleVariable+"="+hex.EncodeToString(b.Key)), os.Stderr
	said, err := c.StdoutPipe()
	if err != nil {
		return err
	}
	if err := b.Hosts["client"].Start(c); err != nil {
		return err
	}
	if _, err := io.ReadFull(said, make([]byte, 1)); err != nil {
		return fmt.Errorf("the idle sessions did not begin: %w", err)
	}
	return nil
}

// idle opens the sessions, says so, and keeps them for ever.
func idle(key string) (err error) {
	cfg := client.Config{Credential: "/etc/varve/client.credential"}
	if *keyed {
		cfg = client.Config{Masters: []string{"mfsmaster:9421", "master1:9421", "master2:9421"}}
		if cfg.Key, err = hex.DecodeString(key); err != nil {
			return err
		}
	}
	for range *sessions {
		if _, err := client.Connect(context.Background(), cfg); err != nil {
			return err
		}
	}
	fmt.Println()
	select {}
}

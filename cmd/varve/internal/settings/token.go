package settings

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/varvefs/varve/conf"
	"github.com/varvefs/varve/web"
)

// TokenFile is where the token of the web page is made if no setting names a file.
const TokenFile = "/etc/varve/http.token"

// MakeToken writes a new token for the web page, as MakeKey writes a key.
func MakeToken(name string) error {
	err := makeSecret(name)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("%s exists already; remove it first if browsers and scripts are to need a new token", name)
	}
	return err
}

// ReadToken reads the file of master.http-token-file. Without a name there is no token.
func ReadToken(name string) (*web.Token, error) {
	if name == "" {
		return nil, nil
	}
	const setting = "master.http-token-file"
	text, err := conf.ReadText(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, absent(fmt.Sprintf(
			"%s: there is no %s; copy it from another master, or make it with 'varve init --http-token'", setting, name))
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("%s: %w; give the file to the master's group: chgrp varve %s && chmod g+r %s",
			setting, err, name, name)
	case err != nil:
		return nil, fmt.Errorf("%s: %w", setting, err)
	}
	token, err := web.ParseToken(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %s is no token: %w", setting, name, err)
	}
	return token, nil
}

package fsys

import (
	"context"
	"io/fs"
)

// FS returns the tree for package io/fs, which works until ctx ends and takes only the names of [fs.ValidPath]. It
// implements [fs.StatFS], [fs.ReadFileFS], [fs.ReadDirFS] and [fs.ReadLinkFS].
func (r *Root) FS(ctx context.Context) fs.FS { return ioFS{r, ctx} }

type ioFS struct {
	root *Root
	ctx  context.Context
}

// ifValid calls a method of Root if io/fs allows the name.
func ifValid[T any](s ioFS, op, name string, method func(context.Context, string) (T, error)) (none T, err error) {
	if !fs.ValidPath(name) {
		return none, &fs.PathError{Op: op, Path: name, Err: fs.ErrInvalid}
	}
	return method(s.ctx, name)
}

func (s ioFS) Open(name string) (fs.File, error) {
	f, err := ifValid(s, "open", name, s.root.Open)
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (s ioFS) Stat(name string) (fs.FileInfo, error) { return ifValid(s, "stat", name, s.root.Stat) }

func (s ioFS) Lstat(name string) (fs.FileInfo, error) { return ifValid(s, "lstat", name, s.root.Lstat) }

func (s ioFS) ReadFile(name string) ([]byte, error) { return ifValid(s, "open", name, s.root.ReadFile) }

func (s ioFS) ReadLink(name string) (string, error) {
	return ifValid(s, "readlink", name, s.root.Readlink)
}

func (s ioFS) ReadDir(name string) ([]fs.DirEntry, error) {
	return ifValid(s, "readdir", name, s.root.ReadDir)
}

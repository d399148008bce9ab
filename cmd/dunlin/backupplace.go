package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/dunlindb/dunlin/internal/command/backup"
)

// placeFlags say where a backup is.
type placeFlags struct {
	Place        string `arg:"" help:"A file, s3://BUCKET/PATH, or - for a pipe."`
	S3Endpoint   string `name:"s3-endpoint" env:"DUNLIN_S3_ENDPOINT" placeholder:"URL" help:"An S3-compatible store. Default: AWS. Keys and region come from the AWS_* variables, or from ~/.aws."`
	S3IAM        bool   `name:"s3-iam" help:"Without keys, use the IAM role of this machine."`
	S3Addressing string `name:"s3-addressing" env:"DUNLIN_S3_ADDRESSING" placeholder:"host|path" help:"Where a URL names the S3 bucket. Default: host at AWS, else path."`
	S3SSE        string `name:"s3-sse" env:"DUNLIN_S3_SSE" placeholder:"AES256|aws:kms" help:"Ask the store to encrypt the backup that is written."`
	S3KMSKey     string `name:"s3-kms-key" env:"DUNLIN_S3_KMS_KEY" placeholder:"ID" help:"The key for --s3-sse aws:kms."`
}

func (p placeFlags) s3(s *streams) backup.S3Options {
	return backup.S3Options{
		Endpoint: p.S3Endpoint, IAM: p.S3IAM, Addressing: p.S3Addressing, SSE: p.S3SSE, KMSKey: p.S3KMSKey,
		Note: notesTo(s),
	}
}

func notesTo(s *streams) func(string) {
	return func(text string) { fmt.Fprintln(s.err, "note: "+oneLine(text)) }
}

func (p placeFlags) inS3() bool { return strings.HasPrefix(p.Place, "s3://") }

// remotePlace matches a URL, a mistyped one of S3, and a place of scp. A name with a time of day does not match.
var remotePlace = regexp.MustCompile(`(?i)^\s*(s3:|s3//|[a-z][a-z0-9+.-]*:/|[^/@:]+@[a-z][^/@:]*:)`)

// checkLocal refuses a place that is meant to be on another machine, and would become a file on this one.
func (p placeFlags) checkLocal() error {
	if !remotePlace.MatchString(p.Place) {
		return nil
	}
	return fmt.Errorf("%q is neither a file nor s3://BUCKET/PATH; for other stores, give - and use a pipe; "+
		"for a file of that name, write ./ before it", p.Place)
}

// newestFlag belongs to the commands that read a backup.
type newestFlag struct {
	Newest bool `help:"PLACE is a directory or an S3 path: take the newest complete backup that --keep has made there."`
}

// newest returns the place of the newest backup in a directory or an S3 path.
func (p placeFlags) newest(ctx context.Context, s *streams) (string, error) {
	shelf, err := p.shelf(ctx, s)
	if err != nil {
		return "", err
	}
	return backup.Newest(ctx, shelf, notesTo(s))
}

// source opens a backup for reading: the place itself, or the newest backup in it. The caller closes it with closeIfFile.
func (p placeFlags) source(ctx context.Context, s *streams, newest bool) (backup.Source, error) {
	if newest {
		place, err := p.newest(ctx, s)
		if err != nil {
			return nil, err
		}
		p.Place = place
		fmt.Fprintln(s.err, "the newest backup is", listed(place))
	}
	switch {
	case p.inS3():
		return backup.OpenS3(ctx, p.Place, p.s3(s))
	case p.Place == "-":
		return backup.Spool(s.in)
	}
	f, err := backup.OpenFile(p.Place)
	if remote := p.checkLocal(); remote != nil && errors.Is(err, os.ErrNotExist) {
		return nil, remote
	}
	return f, err
}

// target opens a backup for writing. The caller closes it with closeIfFile.
func (p placeFlags) target(ctx context.Context, s *streams) (backup.Target, error) {
	switch _, terminal := columns(s.out); {
	case p.inS3():
		return backup.CreateS3(ctx, p.Place, p.s3(s))
	case p.Place == "-" && terminal:
		return nil, errors.New("stdout is a terminal; name a file, or use a pipe")
	case p.Place == "-":
		return backup.Stream{Writer: s.out}, nil
	case isFileOf(p.Place, s.out), isFileOf(p.Place, s.err):
		return nil, fmt.Errorf("%s is where this command prints; name another file, or - to write the backup to stdout", p.Place)
	}
	if err := p.checkLocal(); err != nil {
		return nil, err
	}
	return backup.CreateFile(p.Place)
}

// isFileOf reports whether path leads to the file to which w writes.
func isFileOf(path string, w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	named, err := os.Stat(path)
	if err != nil {
		return false
	}
	open, err := f.Stat()
	return err == nil && os.SameFile(named, open)
}

// shelf opens a directory or an S3 path that holds several backups.
func (p placeFlags) shelf(ctx context.Context, s *streams) (backup.Shelf, error) {
	switch {
	case p.inS3():
		return backup.S3Shelf(ctx, p.Place, p.s3(s))
	case p.Place == "-":
		return nil, errors.New("a pipe cannot hold several backups; name a directory, or s3://BUCKET/PATH")
	}
	if err := p.checkLocal(); err != nil {
		return nil, err
	}
	return backup.DirShelf(p.Place)
}

func closeIfFile(place any) {
	if f, ok := place.(*backup.File); ok {
		_ = f.Close() // a finished backup is synced already
	}
}

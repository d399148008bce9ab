// Package s3 reads and writes whole objects in one bucket of an S3-compatible store. It knows nothing of backups.
//
// It treats the store as a service that fails: each operation is repeated while its error may pass, and none waits for
// ever. It never sends a request without a signature. Errors name options by the flags of dunlin backup.
//
// The only goroutine that may outlive a call is one that waits for a profile's credential_process.
package s3

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"github.com/minio/minio-go/v7/pkg/s3utils"
)

// Bucket is a bucket of a store. It is not safe for concurrent use.
type Bucket struct {
	name       string
	host       string
	options    minio.Options
	client     *minio.Client
	encryption encrypt.ServerSide
	note       func(string)

	reached       bool // an operation has succeeded
	unconditional bool // the store has refused If-None-Match
}

// Object is an entry of a listing.
type Object struct {
	Key  string
	Size int64
}

// Open returns a bucket. It reads the AWS_* variables and the profile, and sends no request.
func Open(name string, opt Options) (*Bucket, error) {
	if err := s3utils.CheckValidBucketName(name); err != nil {
		return nil, fmt.Errorf("%q is no name of an S3 bucket (%w); write s3://BUCKET/PATH, and give a host as --s3-endpoint", name, err)
	}
	b := &Bucket{name: name, note: opt.Note}
	if b.note == nil {
		b.note = func(string) {}
	}
	if err := b.configure(opt); err != nil {
		return nil, err
	}
	return b, b.connect()
}

func (b *Bucket) connect() (err error) {
	options := b.options // New changes them
	if b.client, err = minio.New(b.host, &options); err != nil {
		return fmt.Errorf("the S3 endpoint %s: %w", b.host, err)
	}
	return nil
}

// List returns the objects whose keys begin with prefix, sorted by key.
func (b *Bucket) List(ctx context.Context, prefix string) (objects []Object, err error) {
	opt := minio.ListObjectsOptions{Prefix: prefix, Recursive: true}
	err = b.repeat(ctx, "listing", prefix, func(ctx context.Context) error {
		for o := range b.client.ListObjectsIter(ctx, b.name, opt) {
			if o.Err != nil {
				return o.Err
			}
			objects, opt.StartAfter = append(objects, Object{o.Key, o.Size}), o.Key
		}
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(objects, func(a, b Object) int { return strings.Compare(a.Key, b.Key) })
	return slices.Compact(objects), nil
}

// Get returns the first limit bytes of an object. If there is none, the error wraps fs.ErrNotExist.
func (b *Bucket) Get(ctx context.Context, key string, limit int64) ([]byte, error) {
	var content bytes.Buffer
	err := b.repeat(ctx, "reading", key, func(ctx context.Context) error {
		body, info, _, err := minio.Core{Client: b.client}.GetObject(ctx, b.name, key, minio.GetObjectOptions{})
		if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
			return final{fs.ErrNotExist}
		} else if err != nil {
			return err
		}
		defer body.Close()
		content.Reset()
		content.Grow(int(min(max(info.Size, 0), limit)) + bytes.MinRead)
		_, err = content.ReadFrom(io.LimitReader(body, limit))
		return err
	})
	if err != nil {
		return nil, err
	}
	return content.Bytes(), nil
}

// Create stores an object. If one with other content exists, the error wraps fs.ErrExist. A store that does not know
// If-None-Match replaces the object instead.
func (b *Bucket) Create(ctx context.Context, key string, content []byte) error {
	put := func(ctx context.Context) error {
		opt := minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, ServerSideEncryption: b.encryption}
		if !b.unconditional {
			opt.SetMatchETagExcept("*")
		}
		_, err := b.client.PutObject(ctx, b.name, key, bytes.NewReader(content), int64(len(content)), opt)
		return err
	}
	err := b.repeat(ctx, "writing", key, func(ctx context.Context) error {
		err := put(ctx)
		if r := minio.ToErrorResponse(err); !b.unconditional && (r.StatusCode == http.StatusNotImplemented || r.Code == minio.NotImplemented) {
			b.unconditional = true
			err = put(ctx)
		}
		if minio.ToErrorResponse(err).StatusCode == http.StatusPreconditionFailed {
			return final{fs.ErrExist}
		}
		return err
	})
	if !errors.Is(err, fs.ErrExist) {
		return err
	}
	// An earlier attempt may have stored the object, and lost the answer.
	switch stored, getErr := b.Get(ctx, key, int64(len(content))+1); {
	case getErr != nil && !errors.Is(getErr, fs.ErrNotExist):
		return getErr
	case getErr == nil && bytes.Equal(stored, content):
		return nil
	}
	return err
}

// Delete removes an object, if it exists.
func (b *Bucket) Delete(ctx context.Context, key string) error {
	return b.repeat(ctx, "deleting", key, func(ctx context.Context) error { return b.delete(ctx, key) })
}

// DeleteUnless is Delete, but looks for the object guard before each attempt. If that exists, the error wraps fs.ErrExist.
func (b *Bucket) DeleteUnless(ctx context.Context, key, guard string) error {
	return b.repeat(ctx, "deleting", key, func(ctx context.Context) error {
		for o := range b.client.ListObjectsIter(ctx, b.name, minio.ListObjectsOptions{Prefix: guard, Recursive: true}) {
			if o.Err != nil {
				return o.Err
			} else if o.Key == guard {
				return final{fs.ErrExist}
			}
		}
		return b.delete(ctx, key)
	})
}

func (b *Bucket) delete(ctx context.Context, key string) error {
	err := b.client.RemoveObject(ctx, b.name, key, minio.RemoveObjectOptions{})
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil
	}
	return err
}

package backup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

const manifestName = "manifest.json"

var partName = regexp.MustCompile(`^[0-9]{8}\.dunlin$`)

// S3Options say where an S3-compatible store is. The keys come from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or from
// ~/.aws/credentials.
type S3Options struct {
	Endpoint string // a URL; empty: AWS
	IAM      bool   // without keys, ask the machine's metadata service for those of its role
}

// S3 is a backup in an S3-compatible store: one object for each part, and a manifest once it is finished.
type S3 struct {
	client         *minio.Client
	bucket, prefix string
}

// CreateS3 returns the place s3://BUCKET/PATH as a Store. It refuses a finished backup, which it could not replace in
// one step.
func CreateS3(ctx context.Context, place string, opt S3Options) (*S3, error) {
	s, finished, err := connectS3(ctx, place, opt)
	if err == nil && finished {
		err = fmt.Errorf("%s holds a finished backup; name another place, such as one with the date", place)
	}
	return s, err
}

// OpenS3 returns the place s3://BUCKET/PATH as a Source.
func OpenS3(ctx context.Context, place string, opt S3Options) (*S3, error) {
	s, finished, err := connectS3(ctx, place, opt)
	if err == nil && !finished {
		err = fmt.Errorf("%s has no %s: there is no backup, or an unfinished one that the command which began it continues", place, manifestName)
	}
	return s, err
}

func connectS3(ctx context.Context, place string, opt S3Options) (s *S3, finished bool, err error) {
	bucket, path, _ := strings.Cut(strings.TrimPrefix(place, "s3://"), "/")
	if path = strings.Trim(path, "/"); bucket == "" || path == "" {
		return nil, false, fmt.Errorf("%s lacks a bucket or a path; write s3://BUCKET/PATH", place)
	}
	endpoint, err := url.Parse(cmp.Or(opt.Endpoint, "https://s3.amazonaws.com"))
	if err != nil || endpoint.Scheme != "http" && endpoint.Scheme != "https" || strings.Trim(endpoint.Path, "/") != "" || endpoint.User != nil {
		return nil, false, errors.New("--s3-endpoint (DUNLIN_S3_ENDPOINT): use a URL without path or password, such as https://s3.example.com")
	}
	providers := []credentials.Provider{&credentials.EnvAWS{}, &credentials.FileAWSCredentials{}}
	if opt.IAM {
		providers = append(providers, &credentials.IAM{})
	}
	keys := credentials.NewChainCredentials(providers)
	if v, err := keys.GetWithContext(nil); err != nil || v.AccessKeyID == "" {
		return nil, false, errors.New("no keys for S3 were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use ~/.aws/credentials")
	}
	s = &S3{bucket: bucket, prefix: path + "/"}
	s.client, err = minio.New(endpoint.Host, &minio.Options{Creds: keys, Secure: endpoint.Scheme == "https", Region: os.Getenv("AWS_REGION")})
	if err != nil {
		return nil, false, fmt.Errorf("--s3-endpoint (DUNLIN_S3_ENDPOINT): %w", err)
	}
	names, err := s.list(ctx, manifestName, func(name string) bool { return name == manifestName })
	if err != nil {
		return nil, false, fmt.Errorf("%s at %s: %w", place, endpoint.Host, err)
	}
	return s, len(names) > 0, nil
}

// list returns the sorted names below the prefix that begin with start and that match.
func (s *S3) list(ctx context.Context, start string, match func(name string) bool) (names []string, err error) {
	for o := range s.client.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix + start}) {
		if o.Err != nil {
			return nil, o.Err
		}
		if name := strings.TrimPrefix(o.Key, s.prefix); match(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, ctx.Err()
}

func nameOfPart(number int) string { return fmt.Sprintf("%08d.dunlin", number) }

func (s *S3) put(ctx context.Context, name string, content []byte) error {
	_, err := s.client.PutObject(ctx, s.bucket, s.prefix+name, bytes.NewReader(content), int64(len(content)),
		minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true})
	if err != nil {
		return fmt.Errorf("writing %s to S3: %w", name, err)
	}
	return nil
}

// Append stores a part.
func (s *S3) Append(ctx context.Context, number int, part []byte) error {
	return s.put(ctx, nameOfPart(number), part)
}

// Truncate deletes the later parts, and no other objects.
func (s *S3) Truncate(ctx context.Context, parts int, _ int64) error {
	names, err := s.list(ctx, "", func(name string) bool { return partName.MatchString(name) && name > nameOfPart(parts) })
	for _, name := range names {
		if err := s.client.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}); err != nil {
			return fmt.Errorf("deleting %s from S3: %w", name, err)
		}
	}
	return err
}

// Commit stores the manifest.
func (s *S3) Commit(ctx context.Context, info Info) error {
	manifest, err := json.Marshal(map[string]any{"dunlin_backup": format, "begun": info.Begun, "parts": info.last.Part, "total": info.Totals})
	if err != nil {
		return err
	}
	return s.put(ctx, manifestName, append(manifest, '\n'))
}

// Open returns the content of all parts.
func (s *S3) Open(ctx context.Context) (io.ReadCloser, error) {
	names, err := s.list(ctx, "", partName.MatchString)
	return io.NopCloser(&objects{ctx: ctx, s3: s, names: names}), err
}

// objects reads one object after another. It fetches each whole, so that a slow reader holds no connection open.
type objects struct {
	ctx   context.Context
	s3    *S3
	names []string
	rest  bytes.Buffer
}

func (o *objects) Read(p []byte) (int, error) {
	for o.rest.Len() == 0 && len(o.names) > 0 {
		object, err := o.s3.client.GetObject(o.ctx, o.s3.bucket, o.s3.prefix+o.names[0], minio.GetObjectOptions{})
		if err == nil {
			_, err = o.rest.ReadFrom(io.LimitReader(object, maxPart))
			_ = object.Close() // it was only read
		}
		if err != nil {
			o.rest.Reset()
			return 0, fmt.Errorf("reading %s from S3: %v", o.names[0], err) // not wrapped: an io.EOF in it is not the end of the backup
		}
		o.names = o.names[1:]
	}
	return o.rest.Read(p)
}

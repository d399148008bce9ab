package s3

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/encrypt"
	"gopkg.in/ini.v1"
)

// Options are the settings that flags give. All others come from the AWS_* variables and the profile.
type Options struct {
	Endpoint   string       // a URL; empty: that of the variables or the profile, or AWS
	IAM        bool         // without other keys, ask the machine's metadata service for those of its role
	Addressing string       // "host" or "path"; empty: by host name at AWS, Google and Alibaba, else by path
	SSE        string       // "AES256" or "aws:kms"; empty: no header for encryption, unless there is a KMSKey
	KMSKey     string       // the key for aws:kms; empty: the store's default
	Note       func(string) // receives the errors after which an operation is repeated; may be nil

	dial func(ctx context.Context, network, address string) (net.Conn, error) // nil: TCP
}

// getenv returns a variable without the white space around it. A value that comes from a file often ends with a newline.
func getenv(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// profile is a section of ~/.aws/config, with the section of the same name in ~/.aws/credentials over it.
type profile struct {
	name   string
	values map[string]string // nil if neither file has the section
}

func loadProfile() (profile, error) {
	p := profile{name: cmp.Or(getenv("AWS_PROFILE"), getenv("AWS_DEFAULT_PROFILE"), "default")}
	home, _ := os.UserHomeDir() // a container may have none
	for _, file := range []struct{ variable, name string }{{"AWS_CONFIG_FILE", "config"}, {"AWS_SHARED_CREDENTIALS_FILE", "credentials"}} {
		path := getenv(file.variable)
		if path == "" && home == "" {
			continue
		}
		path = cmp.Or(path, filepath.Join(home, ".aws", file.name))
		sections, err := ini.LooseLoad(path)
		if errors.Is(err, syscall.ENOTDIR) { // the home of a service may be /dev/null
			continue
		} else if _, unreadable := errors.AsType[*os.PathError](err); unreadable {
			return profile{name: p.name}, err
		} else if err != nil {
			// err quotes the line, which may hold a secret.
			return profile{name: p.name}, fmt.Errorf("%s has a line that is neither [PROFILE] nor NAME = VALUE; correct it", path)
		}
		for _, name := range []string{p.name, "profile " + p.name} {
			if !sections.HasSection(name) {
				continue
			}
			if p.values == nil {
				p.values = map[string]string{}
			}
			for _, key := range sections.Section(name).Keys() {
				p.values[key.Name()] = key.Value()
			}
		}
	}
	return p, nil
}

// setting returns the first of the variables that is set, or else a value of the profile. It also returns where it was found.
func (p profile) setting(key string, variables ...string) (value, origin string) {
	for _, name := range variables {
		if value := getenv(name); value != "" {
			return value, name
		}
	}
	return p.values[key], fmt.Sprintf("%s of the AWS profile %s", key, p.name)
}

func (b *Bucket) configure(opt Options) error {
	for _, text := range []*string{&opt.Endpoint, &opt.Addressing, &opt.SSE, &opt.KMSKey} {
		*text = strings.TrimSpace(*text)
	}
	p, unreadable := loadProfile()
	endpoint, err := endpointOf(opt, p)
	if err != nil {
		return err
	}
	b.host, b.options.Secure, b.options.MaxRetries = endpoint.Host, endpoint.Scheme == "https", 1
	b.options.Region, _ = p.setting("region", "AWS_REGION", "AWS_DEFAULT_REGION")
	switch opt.Addressing {
	case "":
	case "host":
		b.options.BucketLookup = minio.BucketLookupDNS
	case "path":
		b.options.BucketLookup = minio.BucketLookupPath
	default:
		return fmt.Errorf("--s3-addressing: %q is neither host nor path", opt.Addressing)
	}
	if b.encryption, err = encryptionOf(opt); err != nil {
		return err
	}
	if b.options.Transport, err = transportOf(opt, p); err != nil {
		return err
	}
	k, err := chooseKeys(opt, p, b.options.Region)
	switch {
	case err != nil && unreadable != nil:
		return fmt.Errorf("reading the AWS profile: %w", unreadable)
	case err != nil:
		return err
	case unreadable != nil:
		b.note(fmt.Sprintf("the AWS profile is ignored: %v", unreadable))
	}
	k.client = &http.Client{Transport: outages{b.options.Transport}}
	b.options.Creds = credentials.New(k)
	return nil
}

func endpointOf(opt Options, p profile) (*url.URL, error) {
	text, origin := opt.Endpoint, "--s3-endpoint (DUNLIN_S3_ENDPOINT)"
	if text == "" {
		text, origin = p.setting("endpoint_url", "AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL")
	}
	u, err := url.Parse(cmp.Or(text, "https://s3.amazonaws.com"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || strings.Trim(u.Path, "/") != "" || u.User != nil {
		return nil, fmt.Errorf("%s: use a URL without path or password, such as https://s3.example.com", origin)
	}
	return u, nil
}

func encryptionOf(opt Options) (encrypt.ServerSide, error) {
	switch sse := strings.ToLower(opt.SSE); {
	case sse == "aws:kms", sse == "" && opt.KMSKey != "":
		return encrypt.NewSSEKMS(opt.KMSKey, nil)
	case sse == "":
		return nil, nil
	case sse != "aes256":
		return nil, fmt.Errorf("--s3-sse: %q is neither AES256 nor aws:kms", opt.SSE)
	case opt.KMSKey != "":
		return nil, errors.New("--s3-kms-key needs --s3-sse aws:kms, and AES256 is given")
	}
	return encrypt.NewSSE(), nil
}

func transportOf(opt Options, p profile) (http.RoundTripper, error) {
	t, err := minio.DefaultTransport(true)
	if err != nil {
		return nil, err
	}
	t.ResponseHeaderTimeout = 0 // watchful limits that time
	if opt.dial != nil {
		t.DialContext, t.Proxy = opt.dial, nil
	}
	if path, origin := p.setting("ca_bundle", "AWS_CA_BUNDLE"); path != "" {
		text, err := os.ReadFile(path)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", origin, err)
		}
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool()
		}
		if !roots.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("%s: %s holds no certificate; name a PEM file", origin, path)
		}
		t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}
	}
	return watchful{t}, nil
}

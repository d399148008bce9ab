package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

const (
	fetchTimeout = time.Minute
	renewAhead   = 5 * time.Minute // before keys expire
)

// keys provides the keys of one origin. Unlike minio-go's chain, it returns the errors of that origin, and never goes on
// with another origin or with anonymous requests.
type keys struct {
	origin   string
	provider func() credentials.Provider // a new one for each fetch, because an earlier fetch may still hang
	client   *http.Client
	renewAt  time.Time // zero: never
}

func (p profile) hasKeys() bool {
	v := p.values
	return cmp.Or(v["aws_access_key_id"], v["aws_secret_access_key"], v["credential_process"], v["sso_session"], v["sso_start_url"]) != ""
}

// chooseKeys returns the first origin of keys that is configured.
func chooseKeys(opt Options, p profile, region string) (*keys, error) {
	tokenFile, tokenOrigin := p.setting("web_identity_token_file", "AWS_WEB_IDENTITY_TOKEN_FILE")
	role := func() credentials.Provider { return &credentials.IAM{} }
	id := cmp.Or(getenv("AWS_ACCESS_KEY_ID"), getenv("AWS_ACCESS_KEY"))
	secret := cmp.Or(getenv("AWS_SECRET_ACCESS_KEY"), getenv("AWS_SECRET_KEY"))
	switch {
	case id != "" && secret != "":
		v := credentials.Value{AccessKeyID: id, SecretAccessKey: secret, SessionToken: getenv("AWS_SESSION_TOKEN")}
		v.SignerType = credentials.SignatureV4
		return &keys{origin: "AWS_ACCESS_KEY_ID", provider: func() credentials.Provider { return &credentials.Static{Value: v} }}, nil
	case id != "" || secret != "":
		return nil, errors.New("only one of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY is set; set both, or neither")
	case p.values == nil && p.name != "default":
		return nil, fmt.Errorf("AWS_PROFILE: neither ~/.aws/config nor ~/.aws/credentials has the profile %q", p.name)
	case p.hasKeys():
		return &keys{origin: "the AWS profile " + p.name, provider: func() credentials.Provider {
			return &credentials.FileAWSCredentials{Profile: p.name}
		}}, nil
	case tokenFile != "":
		return &keys{origin: tokenOrigin, provider: func() credentials.Provider {
			// With a token file, this provider asks only STS.
			web := &credentials.IAM{Endpoint: cmp.Or(getenv("AWS_ENDPOINT_URL_STS"), getenv("AWS_ENDPOINT_URL")), Region: region}
			web.EKSIdentity.TokenFile, web.EKSIdentity.RoleARN = tokenFile, p.values["role_arn"]
			web.EKSIdentity.RoleSessionName = p.values["role_session_name"]
			return web
		}}, nil
	case getenv("AWS_CONTAINER_CREDENTIALS_FULL_URI") != "" || getenv("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI") != "":
		return &keys{origin: "the container's role", provider: role}, nil
	case opt.IAM:
		return &keys{origin: "the machine's role (--s3-iam)", provider: role}, nil
	case p.values["role_arn"] != "":
		return nil, fmt.Errorf("the AWS profile %s assumes a role, which dunlin cannot do; "+
			"use a profile with credential_process = aws configure export-credentials --profile %[1]s", p.name)
	}
	return nil, errors.New("no keys for S3 were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, use ~/.aws/credentials, " +
		"or give --s3-iam for the role of this machine")
}

func (k *keys) IsExpired() bool { return !k.renewAt.IsZero() && !time.Now().Before(k.renewAt) }

func (k *keys) Retrieve() (credentials.Value, error) { return k.RetrieveWithCredContext(nil) }

func (k *keys) RetrieveWithCredContext(*credentials.CredContext) (credentials.Value, error) {
	v, err := k.fetch()
	if err != nil {
		return v, fmt.Errorf("getting keys from %s: %w", k.origin, err)
	}
	if k.renewAt = v.Expiration; !k.renewAt.IsZero() {
		k.renewAt = k.renewAt.Add(-min(renewAhead, time.Until(k.renewAt)/2))
	}
	return v, nil
}

// fetch asks the provider. An error that waiting cannot cure is final.
func (k *keys) fetch() (credentials.Value, error) {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	var v credentials.Value
	done := make(chan error, 1)
	go func() { // minio-go runs a credential_process without a context
		var err error
		v, err = k.provider().RetrieveWithCredContext(&credentials.CredContext{Client: k.client, Context: ctx})
		done <- err
	}()
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		return credentials.Value{}, fmt.Errorf("no answer within %s", fetchTimeout)
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("credential_process: %w: %.500s", err, strings.TrimSpace(string(exit.Stderr)))
	}
	sts, _ := errors.AsType[credentials.ErrorResponse](err)
	switch code := sts.STSError.Code; {
	case isOfNetwork(err), code == "Throttling", code == "IDPCommunicationError":
		return credentials.Value{}, err
	case err != nil:
		return credentials.Value{}, final{err}
	case v.AccessKeyID == "" || v.SecretAccessKey == "":
		return credentials.Value{}, final{errors.New("the keys are empty")}
	}
	return v, nil
}

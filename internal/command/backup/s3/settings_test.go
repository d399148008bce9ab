package s3

import (
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestSettingsReachTheRequest(t *testing.T) {
	const config = "AWS_CONFIG_FILE=@[default]\nregion=r-default\n[profile night]\nregion = r-night\nendpoint_url = http://night.test\n"
	const keysFile = "AWS_SHARED_CREDENTIALS_FILE=@[night]\naws_access_key_id=owl\naws_secret_access_key=s\n"
	with := func(more ...string) []string {
		return slices.Concat(plainKeys, []string{"AWS_ENDPOINT_URL=http://all.test"}, more)
	}
	for want, c := range map[string]struct {
		settings []string
		Options
	}{
		"all.test/backups/k":       {settings: with()},
		"s3.test/backups/k":        {settings: with("AWS_ENDPOINT_URL_S3=http://s3.test/")},
		"flag.test/backups/k":      {with("AWS_ENDPOINT_URL_S3=http://s3.test"), Options{Endpoint: "http://flag.test"}},
		"backups.all.test/k":       {with(), Options{Addressing: "host"}},
		"/us-east-1/s3":            {settings: with("AWS_DEFAULT_REGION=r-variable", config)},
		"/r-variable/s3":           {settings: with("AWS_REGION=", "AWS_DEFAULT_REGION=r-variable", config)},
		"/r-default/s3":            {settings: with("AWS_REGION=", config)},
		"night.test/backups/k":     {settings: []string{"AWS_PROFILE=night", config, keysFile}},
		"owl/20000101/r-night/s3":  {settings: []string{"AWS_PROFILE=night", config, keysFile}},
		"Security-Token:[session]": {settings: with("AWS_SESSION_TOKEN=session")},
		"Credential=id/":           {settings: with("HOME=/dev/null")},
		"Encryption:[AES256]":      {with(), Options{SSE: "aes256"}},
		"Encryption:[aws:kms]":     {with(), Options{SSE: "aws:kms"}},
		"Kms-Key-Id:[alias/b]":     {with(), Options{KMSKey: "alias/b"}},
	} {
		inWorld(t, want, c.settings, func(w *world) {
			w.set(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) })
			must(0, must(w.open(c.Options)).Create(w.Context(), "k", []byte("v")))
			if got := fmt.Sprint(w.last().Host, w.last().URL.Path, w.last().Header); !strings.Contains(got, want) || len(w.notes) > 0 {
				w.Error(got, w.notes)
			}
		})
	}
}

// A secret that was made with echo ends with a newline.
func TestWhiteSpaceAroundSettingsIsIgnored(t *testing.T) {
	var requests []string
	for _, space := range []string{"", " \r\n"} {
		var settings []string
		for name, value := range map[string]string{
			"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "session", "AWS_REGION": "r",
		} {
			settings = append(settings, name+"="+space+value+space)
		}
		inWorld(t, "", settings, func(w *world) {
			w.set(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) })
			opt := Options{Endpoint: "http://s3.test" + space, Addressing: "path" + space, SSE: "aws:kms" + space, KMSKey: "k" + space}
			must(0, must(w.open(opt)).Create(w.Context(), "k", []byte("v")))
			requests = append(requests, fmt.Sprint(w.last().Header))
		})
	}
	if requests[0] != requests[1] {
		t.Errorf("the requests differ:\n%s\n%s", requests[0], requests[1])
	}
}

func TestWrongSettingsAreNamedAndSendNothing(t *testing.T) {
	profile := func(lines string) []string { return []string{"AWS_CONFIG_FILE=@[default]\nregion=r\n" + lines} }
	for want, c := range map[string]struct {
		settings []string
		Options
	}{
		"no keys for S3":              {settings: profile("")},
		"only one of":                 {settings: plainKeys[:1]},
		`has the profile "typo"`:      {settings: []string{"AWS_PROFILE=typo"}},
		"neither [PROFILE] nor":       {settings: profile("secret\n")},
		"must both be set":            {settings: profile("aws_access_key_id=id")},
		"aws sso login":               {settings: profile("sso_start_url=http://sso.test\nsso_account_id=1\nsso_role_name=r")},
		"assumes a role":              {settings: profile("role_arn=arn\nsource_profile=other")},
		"such file":                   {settings: append(profile("credential_process=cat /no/keys"), "LC_ALL=C")},
		"the keys are empty":          {settings: profile("credential_process=echo {}")},
		"WEB_IDENTITY_TOKEN_FILE: op": {settings: append(profile(""), "AWS_WEB_IDENTITY_TOKEN_FILE=/no", "AWS_ENDPOINT_URL=http://sts.test")},
		"AWS_ENDPOINT_URL: use a URL": {settings: []string{"AWS_ENDPOINT_URL=store.test:9000"}},
		"holds no certificate":        {settings: []string{"AWS_CA_BUNDLE=@text"}},
		"neither host nor path":       {plainKeys, Options{Addressing: "dns"}},
		"neither AES256 nor":          {plainKeys, Options{SSE: "yes"}},
		"--s3-kms-key needs":          {plainKeys, Options{SSE: "AES256", KMSKey: "k"}},
	} {
		inWorld(t, want, c.settings, func(w *world) {
			b, err := w.open(c.Options)
			if err == nil {
				_, err = b.List(w.Context(), "")
			}
			if wantError(w, err, want); len(w.seen()) > 0 || len(w.notes) > 0 {
				w.Errorf("%d requests, %q", len(w.seen()), w.notes)
			}
		})
	}
}

func TestKeysOfAWebIdentityAreRenewedAndNeverDropped(t *testing.T) {
	settings := []string{"AWS_WEB_IDENTITY_TOKEN_FILE=@jwt", "AWS_ROLE_ARN=arn", "AWS_ENDPOINT_URL_STS=http://sts.test", "AWS_REGION=r"}
	inWorld(t, "", settings, func(w *world) {
		sts := func(answer http.HandlerFunc) {
			w.set(func(out http.ResponseWriter, r *http.Request) {
				if r.Host == "sts.test" {
					answer(out, r)
				} else {
					w.store.ServeHTTP(out, r)
				}
			})
		}
		var issued atomic.Int32
		issue := func(out http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(out, `<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/">
				<AssumeRoleWithWebIdentityResult><Credentials><AccessKeyId>%s-%s-%d</AccessKeyId><SecretAccessKey>s</SecretAccessKey>
				<Expiration>%s</Expiration></Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>`,
				r.FormValue("WebIdentityToken"), r.FormValue("RoleArn"), issued.Add(1), time.Now().Add(time.Hour).Format(time.RFC3339))
		}
		b := w.bucket()
		for i, trouble := range []string{"stalled request", "slow down"} {
			sts(w.troubleNamed(trouble))
			time.AfterFunc(time.Minute, func() { sts(issue) })
			must(b.List(w.Context(), ""))
			must(b.List(w.Context(), ""))
			if got := w.last().Header.Get("Authorization"); !strings.Contains(got, fmt.Sprintf("=jwt-arn-%d/", i+1)) {
				w.Error(got)
			}
			time.Sleep(56 * time.Minute)
		}
		sts(refuse(400, "ExpiredTokenException", ""))
		_, err := b.List(w.Context(), "")
		if wantError(w, err, "getting keys from AWS_WEB_IDENTITY_TOKEN_FILE: ExpiredTokenException"); w.last().Host != "sts.test" {
			w.Errorf("the store was asked with %v", w.last().Header)
		}
	})
}

func TestTheRegionThatTheStoreNamesIsUsed(t *testing.T) {
	inWorld(t, "", plainKeys, func(w *world) {
		w.set(func(out http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.Header.Get("Authorization"), "/garage/s3") {
				w.store.ServeHTTP(out, r)
			} else {
				refuse(400, "AuthorizationHeaderMalformed", "<Region>garage</Region>")(out, r)
			}
		})
		if _, err := w.bucket().List(w.Context(), ""); err != nil {
			w.Error(err)
		}
	})
}

func TestAPrivateAuthorityNeedsItsBundle(t *testing.T) {
	store := httptest.NewUnstartedServer(http.HandlerFunc(func(out http.ResponseWriter, _ *http.Request) {
		out.WriteHeader(http.StatusNoContent)
	}))
	store.Config.ErrorLog = log.New(io.Discard, "", 0)
	store.StartTLS()
	defer store.Close()
	environment(t, plainKeys...)
	wantError(t, must(Open("backups", Options{Endpoint: store.URL})).Delete(t.Context(), "k"), "AWS_CA_BUNDLE names")
	bundle := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: store.Certificate().Raw})
	environment(t, append([]string{"AWS_CA_BUNDLE=@" + string(bundle)}, plainKeys...)...)
	if err := must(Open("backups", Options{Endpoint: store.URL})).Delete(t.Context(), "k"); err != nil {
		t.Error(err)
	}
}

package pod

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
	"time"
)

const (
	accountDir = "/var/run/secrets/kubernetes.io/serviceaccount"
	askLimit   = 5 * time.Second
	maxAnswer  = 4 << 20 // Kubernetes stores no larger object
)

var (
	errRevoked = errors.New("the API server refuses this pod's token, as after a forced deletion")
	errNoSet   = errors.New("the StatefulSet does not exist, or this pod may not read it")
)

// Set says which pods a StatefulSet wants.
type Set struct {
	First    int // the lowest ordinal
	Replicas int
}

func (s Set) wants(ordinal int) bool { return s.First <= ordinal && ordinal < s.First+s.Replicas }

// API is the API server of Kubernetes.
type API struct {
	Addr    string // host:port
	Account fs.FS  // has the files token, ca.crt and namespace
}

// InCluster returns the API server that Kubernetes names to each container.
func InCluster() API {
	return API{net.JoinHostPort(os.Getenv("KUBERNETES_SERVICE_HOST"), os.Getenv("KUBERNETES_SERVICE_PORT")), os.DirFS(accountDir)}
}

// ReadSet reads a StatefulSet of the pod's namespace.
func (a API) ReadSet(ctx context.Context, name string) (Set, error) {
	answer, err := a.get(ctx, "statefulsets/"+name)
	if err != nil {
		return Set{}, err
	}
	defer answer.Body.Close()
	switch answer.StatusCode {
	case http.StatusOK:
		return decodeSet(io.LimitReader(answer.Body, maxAnswer))
	case http.StatusUnauthorized:
		return Set{}, errRevoked
	case http.StatusForbidden, http.StatusNotFound:
		return Set{}, fmt.Errorf("%s: %w (%s)", name, errNoSet, answer.Status)
	}
	return Set{}, fmt.Errorf("the API server answers %s", answer.Status)
}

// get reads the account's files each time, because Kubernetes renews them.
func (a API) get(ctx context.Context, object string) (*http.Response, error) {
	account := make(map[string]string)
	for _, name := range []string{"token", "ca.crt", "namespace"} {
		content, err := fs.ReadFile(a.Account, name)
		if err != nil {
			return nil, fmt.Errorf("this pod has no service account in %s: %w", accountDir, err)
		}
		account[name] = strings.TrimSpace(string(content))
	}
	url := fmt.Sprintf("https://%s/apis/apps/v1/namespaces/%s/%s", a.Addr, account["namespace"], object)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	r.Header.Set("Authorization", "Bearer "+account["token"])
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(account["ca.crt"]))
	client := http.Client{Timeout: askLimit, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots}, TLSHandshakeTimeout: askLimit, DisableKeepAlives: true,
	}}
	return client.Do(r)
}

func decodeSet(body io.Reader) (Set, error) {
	var set struct {
		Spec struct {
			Replicas *int
			Ordinals struct{ Start int }
		}
	}
	if err := json.NewDecoder(body).Decode(&set); err != nil {
		return Set{}, fmt.Errorf("reading the StatefulSet: %w", err)
	}
	if set.Spec.Replicas == nil {
		return Set{}, errors.New("the API server's answer lacks spec.replicas")
	}
	return Set{First: set.Spec.Ordinals.Start, Replicas: *set.Spec.Replicas}, nil
}

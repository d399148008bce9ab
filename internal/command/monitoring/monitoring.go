// Package monitoring makes the files with which Prometheus and Grafana watch a cluster. They come from the program, so they fit its metrics.
//
// The package does not talk to a cluster, and never writes a credential. It starts no goroutine.
package monitoring

import (
	"bytes"
	"embed"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strconv"
	"strings"
	"text/template"

	"github.com/dunlindb/dunlin/docs"
)

// Dashboard is the dashboard for Grafana, in JSON.
//
//go:embed dashboard.json
var Dashboard string

//go:embed *.tmpl
var sources embed.FS

// A string that Go has quoted is valid YAML. Grafana also expands variables, unless their $ is doubled.
var templates = template.Must(template.New("").Funcs(template.FuncMap{
	"quote":   strconv.Quote,
	"grafana": func(s string) string { return strconv.Quote(strings.ReplaceAll(s, "$", "$$")) },
}).ParseFS(sources, "*.tmpl"))

// Setup describes a cluster and its Prometheus.
type Setup struct {
	Targets    []*url.URL // the base URLs of the nodes
	CA         []byte     // PEM with the authority of their certificates; nil: those that the machine trusts
	Token      bool       // Prometheus sends the token from the file "token", which the user adds
	Prometheus string     // the URL at which Grafana reaches Prometheus
}

// File is a file to write.
type File struct {
	Name string // relative, with slashes
	Text []byte
}

// Files returns the files for a directory. Grafana needs its absolute path.
func (s Setup) Files(dir string) ([]File, error) {
	dashboards, err := filepath.Abs(filepath.Join(dir, "grafana", "dashboards"))
	if err != nil {
		return nil, err
	}
	data := struct {
		Setup
		Dashboards string
	}{s, dashboards}
	files := []File{{"dunlin-rules.yml", []byte(docs.AlertRules)}, {"grafana/dashboards/dunlin.json", []byte(Dashboard)}}
	for _, f := range []struct{ name, template string }{
		{"grafana/provisioning/alerting/dunlin.yml", "empty.yml.tmpl"},
		{"grafana/provisioning/dashboards/dunlin.yml", "provider.yml.tmpl"},
		{"grafana/provisioning/datasources/dunlin.yml", "datasource.yml.tmpl"},
		{"grafana/provisioning/plugins/dunlin.yml", "empty.yml.tmpl"},
		{"prometheus.yml", "prometheus.yml.tmpl"},
	} {
		var text bytes.Buffer
		if err := templates.ExecuteTemplate(&text, f.template, data); err != nil {
			return nil, fmt.Errorf("%s: %w", f.name, err)
		}
		files = append(files, File{f.name, text.Bytes()})
	}
	if s.CA != nil {
		certificates := onlyCertificates(s.CA)
		if certificates == nil {
			return nil, errors.New("the file of the authority has no certificate in PEM")
		}
		files = append(files, File{"ca.crt", certificates})
	}
	return files, nil
}

// onlyCertificates drops private keys, because everybody may read the files.
func onlyCertificates(text []byte) (out []byte) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "CERTIFICATE" {
			out = append(out, pem.EncodeToMemory(block)...)
		}
	}
	return out
}

// Package docs embeds the one file of the manual that the program needs. The file stays here because users download it from this path.
package docs

import _ "embed"

// AlertRules is dunlin-rules.yml, the alerts for Prometheus.
//
//go:embed dunlin-rules.yml
var AlertRules string

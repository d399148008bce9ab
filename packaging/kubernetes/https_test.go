package kubernetes

import (
	"path"
	"testing"

	core "k8s.io/api/core/v1"
)

func TestBackupGetsAuthoritiesAndNoKey(t *testing.T) {
	pod := render(t, "db", everything).backupPod()
	env, mount := variables(t, pod), pod.Spec.Containers[0].VolumeMounts[0]
	equal(t, "URL", env["DUNLIN_URL"], "https://db-dunlin:8443")
	files := map[string]string{}
	for _, volume := range pod.Spec.Volumes {
		equal(t, "volume", volume.Name, mount.Name)
		for _, source := range volume.Projected.Sources {
			equal(t, "items", len(source.Secret.Items), 1) // without items, the pod gets the whole Secret
			for _, item := range source.Secret.Items {
				files[path.Join(mount.MountPath, item.Path)] = source.Secret.Name + "/" + item.Key
			}
		}
	}
	equal(t, "files", files, map[string]string{env["DUNLIN_CA"]: "tls/ca.crt", env["AWS_CA_BUNDLE"]: "store/ca.crt"})
}

func TestPublicCertificate(t *testing.T) {
	m := render(t, "db", everything, "--set=https.ca=false,https.host=db.example.com,backup.caSecret=")
	equal(t, "variables", variables(t, m.backupPod()), map[string]string{"DUNLIN_URL": "https://db.example.com:8443"})
	equal(t, "volumes", m.backupPod().Spec.Volumes, nil)
	equal(t, "scraping", m.monitor.Spec.Endpoints[0]["tlsConfig"], parse(t, "serverName: db.example.com"))
}

func TestOnlyHTTPS(t *testing.T) {
	m := render(t, "db", everything, "--set=https.only=true")
	equal(t, "ports", len(m.clients.Spec.Ports), 1)
	equal(t, "port", m.clients.Spec.Ports[0].Port, 8443)
	pod, env := m.nodePod().Spec, variables(t, m.nodePod())
	equal(t, "DUNLIN_HTTP, whose default serves probes and commands in the pod", env["DUNLIN_HTTP"], "")
	equal(t, "secret", pod.Volumes[1].Secret.SecretName, "tls")
	mount := core.VolumeMount{Name: pod.Volumes[1].Name, MountPath: path.Dir(env["DUNLIN_TLS_KEY"]), ReadOnly: true}
	equal(t, "mount", pod.Containers[0].VolumeMounts[2], mount)
}

package kubernetes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
)

func TestLint(t *testing.T) {
	for _, values := range []string{image, everything} {
		run(t, "./helm", "lint", "--strict", "./chart", values)
	}
}

func TestValuesArrive(t *testing.T) {
	m := render(t, "db", everything, "--set=env.GOGC=5,env.DUNLIN_ACCESS=open,env.DUNLIN_CLUSTER=7")
	pod, claim := m.nodePod(), m.set.Spec.VolumeClaimTemplates[0].Spec
	env := variables(t, pod)
	for name, want := range map[string]string{
		"GOGC": "5", "DUNLIN_MAX_VALUE": "2000000", "AUTOMEMLIMIT": "0.5", "TEXT": "a, b: {\"c\"}\n# d", "UNSET": "",
		"DUNLIN_ACCESS": "open", "DUNLIN_CLUSTER": "7", "DUNLIN_REPLACE": "false", "DUNLIN_ZONE": "", "DUNLIN_LEAVE_TIMEOUT": "86400s",
		"DUNLIN_COMPRESSION": "off",
	} {
		equal(t, name, env[name], want)
	}
	equal(t, "grace period", *pod.Spec.TerminationGracePeriodSeconds, 86460)
	equal(t, "replicas", *m.set.Spec.Replicas, 6)
	equal(t, "secret", pod.Spec.Volumes[0].Secret.SecretName, "007")
	equal(t, "size", claim.Resources.Requests.Storage().String(), "1536Gi")
	equal(t, "class", *claim.StorageClassName, "fast")
	equal(t, "memory", pod.Spec.Containers[0].Resources.Limits.Memory().Value(), 4e9)
	equal(t, "readiness", pod.Spec.Containers[0].ReadinessProbe.HTTPGet.Path, "/readyz?quorum=true")
	equal(t, "service", m.clients.Spec.Type, core.ServiceTypeLoadBalancer)
	equal(t, "the service's annotation", m.clients.Annotations["internal"], "true")
	equal(t, "annotation", pod.Annotations["port"], "8000")
	equal(t, "label", pod.Labels["build"], "20270101")
	equal(t, "priority", pod.Spec.PriorityClassName, "high")
	equal(t, "affinity", pod.Spec.Affinity, &core.Affinity{PodAntiAffinity: &core.PodAntiAffinity{}})
	equal(t, "spread", pod.Spec.TopologySpreadConstraints[0].WhenUnsatisfiable, core.DoNotSchedule)
	equal(t, "schedule", m.backup.Spec.Schedule, "@hourly")
	equal(t, "the backup's account", m.backupPod().Spec.ServiceAccountName, "writer")
	equal(t, "backup", strings.Join(m.backupPod().Spec.Containers[0].Command, " "), "/dunlin backup s3://bucket/path --keep 1000000")
	for _, spec := range []core.PodSpec{pod.Spec, m.backupPod().Spec} {
		equal(t, "runAsUser", spec.SecurityContext.RunAsUser, nil)
		equal(t, "fsGroup", *spec.SecurityContext.FSGroup, 1000680000)
		equal(t, "nodeSelector", spec.NodeSelector["ssd"], "true")
		equal(t, "tolerations", spec.Tolerations, []core.Toleration{{Operator: "Exists"}})
		equal(t, "pull secrets", spec.ImagePullSecrets, []core.LocalObjectReference{{Name: "pull"}})
	}
}

func TestPause(t *testing.T) {
	equal(t, "replicas", *render(t, "db", image, "--set=replicas=0").set.Spec.Replicas, 0)
}

func TestPodsAreRestricted(t *testing.T) {
	m := render(t, "db", image, "--set=backup.target=s3://bucket")
	for _, pod := range []core.PodSpec{m.nodePod().Spec, m.backupPod().Spec} {
		equal(t, "runAsNonRoot", *pod.SecurityContext.RunAsNonRoot, true)
		equal(t, "seccomp", pod.SecurityContext.SeccompProfile.Type, core.SeccompProfileTypeRuntimeDefault)
		equal(t, "escalation", *pod.Containers[0].SecurityContext.AllowPrivilegeEscalation, false)
		equal(t, "capabilities", pod.Containers[0].SecurityContext.Capabilities, &core.Capabilities{Drop: []core.Capability{"ALL"}})
	}
}

func TestBadValuesAreRefused(t *testing.T) {
	for set, want := range map[string]string{
		"image=":                               "image is missing; name",
		"image=registry.invalid:5000/dunlin":   "with a tag",
		"image={dunlin,1}":                     "use one string",
		"replicas=1":                           "replicas is 1, but",
		"replicas=2":                           "use 3 or more",
		"replicas=null":                        "replicas",
		"storage.size=10":                      "storage.size is 10; use",
		"storage.size=10GB":                    "such as 10Gi",
		"stopTimeoutSeconds=0":                 "use 1 to 86400",
		"stopTimeoutSeconds=86401":             "use 1 to 86400",
		"env.DUNLIN_LEAVE_ON_STOP=true":        "when you lower replicas",
		"env.DUNLIN_LEAVE_TIMEOUT=2h":          "set stopTimeoutSeconds",
		"env.DUNLIN_HTTPS=:443":                "set https.secret",
		"env.DUNLIN_SECRET=x":                  "set secret",
		"env.DUNLIN_KUBERNETES=off":            "env.DUNLIN_KUBERNETES belongs to the chart",
		"podLabels.serves-clients=no":          "use another label",
		`podLabels.app\.kubernetes\.io/name=x`: "use another label",
		"https.secret=,https.only=true":        "set https.secret",
		"https.host=db:8443":                   "without a scheme or a port",
		"backup.target=/backups":               "use s3://BUCKET/PATH",
		"backup.schedule=daily":                "five fields",
		"backup.keep=0":                        "backup.keep is 0; use 1 or more",
		"spread=always":                        "DoNotSchedule",
		"replicaCount=5":                       "replicaCount",
		"storage.className=fast":               "className",
	} {
		out, err := exec.CommandContext(t.Context(), "./helm", "template", "./chart", everything, "--set", set).CombinedOutput()
		if err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: got %v, %.400s; want a refusal with %q", set, err, out, want)
		}
	}
}

func TestSubchart(t *testing.T) {
	const parent = `{apiVersion: v2, name: shop, version: 1.0.0,
  dependencies: [{name: dunlin, version: "*", alias: myStore, condition: myStore.enabled}]}`
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "Chart.yaml"), []byte(parent), 0o600))
	must(t, os.CopyFS(filepath.Join(dir, "charts/dunlin"), os.DirFS("chart")))
	m := decode(t, run(t, "./helm", "template", "shop", dir, "--set=global.a=b,myStore.enabled=true,myStore.image=dunlin:1"))
	equal(t, "name", m.set.Name, "shop-mystore-95aa0526")
}

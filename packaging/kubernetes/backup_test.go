package kubernetes

import (
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// authorities is the first file in which a Go program looks for the public certificate authorities.
const authorities = "/etc/ssl/certs/ca-certificates.crt"

func loadCronJob(t *testing.T) *batch.CronJob {
	t.Helper()
	text, err := os.ReadFile("backup.yaml")
	if err != nil {
		t.Fatal(err)
	}
	object, _, err := strictDecoder().Decode(text, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	return object.(*batch.CronJob)
}

func TestTheCronJobFitsTheNodes(t *testing.T) {
	m, _ := load(t)
	cron := loadCronJob(t)
	job := cron.Spec.JobTemplate.Spec
	spec, container := job.Template.Spec, job.Template.Spec.Containers[0]
	if cron.Spec.ConcurrencyPolicy != batch.ForbidConcurrent || job.ActiveDeadlineSeconds == nil {
		t.Error("runs may overlap, or hang for ever")
	}
	if spec.RestartPolicy != core.RestartPolicyNever {
		t.Errorf("restartPolicy is %q", spec.RestartPolicy)
	}
	if container.Image != m.container().Image || !reflect.DeepEqual(container.SecurityContext, m.container().SecurityContext) ||
		!reflect.DeepEqual(spec.SecurityContext, m.set.Spec.Template.Spec.SecurityContext) {
		t.Error("the job has another image or security context than the nodes")
	}
	for _, selector := range []labels.Set{m.clients.Spec.Selector, m.peers.Spec.Selector, m.budget.Spec.Selector.MatchLabels} {
		if selector.AsSelector().Matches(labels.Set(job.Template.Labels)) {
			t.Errorf("%v takes the job's pod for a node", selector)
		}
	}
}

// startS3 serves an S3 store by HTTPS in the cluster's network. It returns the arguments of docker run that lead a container there.
// The store's certificate takes the place of the public authorities.
func (c *cluster) startS3() []string {
	store := httptest.NewUnstartedServer(gofakes3.New(s3mem.New(), gofakes3.WithAutoBucket(true)).Server())
	c.must(store.Listener.Close())
	var err error
	store.Listener, err = net.Listen("tcp", c.gateway.String()+":0")
	c.must(err)
	store.StartTLS()
	c.t.Cleanup(store.Close)
	file, cert := c.dir+"/s3.crt", store.Certificate()
	c.must(os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}), 0o644))
	return []string{
		"--volume", file + ":" + authorities + ":ro", "--add-host", cert.DNSNames[0] + ":" + c.gateway.String(),
		"--env", fmt.Sprintf("AWS_ENDPOINT_URL=https://%s:%d", cert.DNSNames[0], store.Listener.Addr().(*net.TCPAddr).Port),
		"--env", "AWS_ACCESS_KEY_ID=id", "--env", "AWS_SECRET_ACCESS_KEY=secret", "--env", "AWS_REGION=us-east-1",
	}
}

// backUpAndRestore runs the container of the CronJob, and restores its backup. Then it restores through a pipe into a node's pod.
func (c *cluster) backUpAndRestore(token string) {
	if bundle := docker(c.t, "cp", c.pods[0].container+":"+authorities, "-"); strings.Count(bundle, "BEGIN CERTIFICATE") < 50 {
		c.t.Error("the image lacks the public certificate authorities")
	}
	spec := loadCronJob(c.t).Spec.JobTemplate.Spec.Template.Spec
	container := spec.Containers[0]
	run := slices.Concat([]string{"run", "--rm", "--network", c.name, "--no-healthcheck"}, confinement(spec), c.startS3(), []string{
		"--add-host", c.clients.Name + ":" + c.pods[1].ip.String(), "--env", "DUNLIN_TOKEN=" + token,
	})
	for _, v := range container.Env {
		run = append(run, "--env", v.Name+"="+v.Value)
	}
	run = append(run, "--entrypoint", container.Command[0], image)
	job := slices.Clone(container.Command[1:])
	job[1] = strings.Replace(job[1], "BUCKET", "backups", 1)

	c.exec("kv", "put", "saved", "k", "v")
	if out := docker(c.t, slices.Concat(run, job)...); out != "" {
		c.t.Errorf("the job is not quiet: %s", out)
	}
	docker(c.t, append(run, "restore", job[1], "--newest", "--bucket", "saved", "--into", "from-s3")...)

	const pipe = `docker exec "$0" /dunlin backup - --bucket saved | docker exec -i "$0" /dunlin restore - --into from-pipe`
	if out, err := exec.CommandContext(c.t.Context(), "sh", "-c", pipe, c.pods[0].container).CombinedOutput(); err != nil {
		c.t.Fatalf("%s: %v\n%s", pipe, err, out)
	}
	for _, bucket := range []string{"from-s3", "from-pipe"} {
		if _, got := request(c.t.Context(), patience, "GET", c.url(c.pods[0])+"/kv/"+bucket+"/k", token, ""); got != "v" {
			c.t.Errorf("bucket %s has %q", bucket, got)
		}
	}
}

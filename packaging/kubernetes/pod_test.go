package kubernetes

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
)

// pod is one run of the manifest's container, with the probes of a kubelet.
type pod struct {
	name, zone, container string
	ip                    netip.Addr
	readySince            atomic.Pointer[time.Time] // nil: not ready
	labels                labels.Set                // guarded by cluster.mu
	endProbes             func()
}

func (p *pod) ready() bool { return p.readySince.Load() != nil }

func seconds[N int32 | int64](n N) time.Duration { return time.Duration(n) * time.Second }

// confinement translates a pod's security context and memory limit for docker run.
func confinement(spec core.PodSpec) []string {
	container := spec.Containers[0]
	who, limits := spec.SecurityContext, container.SecurityContext
	args := []string{
		"--user", fmt.Sprintf("%d:%d", *who.RunAsUser, *who.RunAsGroup), "--group-add", fmt.Sprint(*who.FSGroup),
		"--memory", fmt.Sprint(container.Resources.Limits.Memory().Value()),
		fmt.Sprint("--read-only=", *limits.ReadOnlyRootFilesystem), "--security-opt", fmt.Sprint("no-new-privileges=", !*limits.AllowPrivilegeEscalation),
	}
	for _, capability := range limits.Capabilities.Drop {
		args = append(args, "--cap-drop", string(capability))
	}
	return args
}

// runArguments translates the pod's template for docker run.
func (c *cluster) runArguments(p *pod) []string {
	spec, container := c.set.Spec.Template.Spec, c.container()
	args := []string{
		"run", "--detach", "--name", p.container, "--hostname", p.name, "--network", c.name, "--ip", p.ip.String(), "--no-healthcheck",
		"--volume", c.dir + "/resolv.conf:/etc/resolv.conf:ro",
	}
	args = append(args, confinement(spec)...)
	for _, mount := range container.VolumeMounts {
		volume := c.volume(mount.Name, p.name) + ":" + mount.MountPath
		if mount.ReadOnly {
			volume += ":ro"
		}
		args = append(args, "--volume", volume)
	}
	fields := map[string]string{"metadata.name": p.name, "status.podIP": p.ip.String(), "metadata.labels['" + core.LabelTopologyZone + "']": p.zone}
	for _, v := range container.Env {
		if v.ValueFrom != nil {
			if v.Value = fields[v.ValueFrom.FieldRef.FieldPath]; v.Value == "" {
				c.t.Fatalf("%s: this test does not know %v", v.Name, v.ValueFrom)
			}
		}
		args = append(args, "--env", v.Name+"="+v.Value)
	}
	if links := spec.EnableServiceLinks; links == nil || *links {
		args = append(args, "--env", strings.ToUpper(c.clients.Name)+"_SERVICE_PORT=8000")
	}
	args = append(args, "--entrypoint", container.Command[0], image)
	return append(append(args, container.Command[1:]...), container.Args...)
}

// watch probes the pod until endProbes. Where a kubelet would restart the container, the test fails.
func (c *cluster) watch(p *pod) {
	ctx, cancel := context.WithCancel(context.Background())
	var probes sync.WaitGroup
	p.endProbes = func() { cancel(); probes.Wait() }
	container := c.container()
	probes.Go(func() {
		started := false
		c.probe(ctx, p, container.StartupProbe, func(ok bool) bool { started = ok; return false })
		if !started {
			if ctx.Err() == nil {
				c.t.Errorf("%s failed its startup probe", p.name)
			}
			return
		}
		probes.Go(func() {
			c.probe(ctx, p, container.LivenessProbe, func(ok bool) bool {
				if !ok {
					c.t.Errorf("%s failed its liveness probe", p.name)
				}
				return ok
			})
		})
		c.probe(ctx, p, container.ReadinessProbe, func(ok bool) bool {
			if ok {
				p.readySince.CompareAndSwap(nil, new(time.Now()))
			} else {
				p.readySince.Store(nil)
			}
			return true
		})
	})
}

// probe reports each success, and each failure from the threshold on, while report returns true.
func (c *cluster) probe(ctx context.Context, p *pod, probe *core.Probe, report func(ok bool) bool) {
	url := fmt.Sprintf("http://%s:%d%s", p.ip, c.port(probe.HTTPGet.Port), probe.HTTPGet.Path)
	for failures := int32(0); ; {
		status, _ := request(ctx, seconds(probe.TimeoutSeconds), http.MethodGet, url, "", "")
		if failures++; status >= 200 && status < 400 {
			failures = 0
		}
		if ctx.Err() != nil || (failures == 0 || failures >= probe.FailureThreshold) && !report(failures == 0) {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(seconds(probe.PeriodSeconds)):
		}
	}
}

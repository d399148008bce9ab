package kubernetes

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// paper are machines without processes, in virtual time. A pod is ready 4 s after its start, once all founders have run.
type paper struct {
	now          time.Duration
	started      map[int]time.Duration
	down, cutOff map[int]bool // not ready; ready, but without contact to its peers
	older        bool         // the program lacks may-stop
	founded      bool
	minReady     time.Duration
	onStop       func()
	harm         []string
}

func (p *paper) pass(d time.Duration) { p.now += d }

func (p *paper) start(ordinal int) {
	p.started[ordinal] = p.now
	p.founded = p.founded || len(p.started) >= 3
}

func (p *paper) stop(ordinal int) {
	delete(p.started, ordinal)
	for other := range p.started {
		if d, ready := p.readyFor(other); !ready || p.cutOff[other] {
			p.harm = append(p.harm, "a pod was stopped while another was down")
		} else if d < p.minReady {
			p.harm = append(p.harm, "a pod was stopped before minReadySeconds")
		}
	}
	p.onStop()
}

func (p *paper) readyFor(ordinal int) (time.Duration, bool) {
	d := p.now - p.started[ordinal] - 4*time.Second
	return d, d >= 0 && p.founded && !p.down[ordinal]
}

func (p *paper) dunlin(_ int, args ...string) (string, error) {
	switch mayStop := args[0] == "may-stop"; {
	case mayStop && p.older:
		return "", errors.New("dunlin: unexpected argument may-stop; see dunlin --help")
	case mayStop && len(p.cutOff) > 0:
		return "", errors.New("dunlin: do not stop " + args[1])
	case mayStop:
		return args[1] + " may stop", nil
	case len(p.cutOff) > 0:
		return "2 of 3 members alive\nunder-replicated: 1024 of 1024 partitions; no answer", nil
	}
	return "3 of 3 members alive\nunder-replicated: 0 of 1024 partitions; all data is on all its replicas", nil
}

// onPaper runs the build "old" with a manifest, and then pushes the build "new" and sets its image, as docs/kubernetes.md says.
func onPaper(t *testing.T, text string) (*controller, *paper) {
	t.Helper()
	m, err := decode(text)
	if err != nil {
		t.Fatal(err)
	}
	p := &paper{started: map[int]time.Duration{}, down: map[int]bool{}, cutOff: map[int]bool{}, minReady: seconds(m.set.Spec.MinReadySeconds), onStop: func() {}}
	k, name := newController(m, p), m.container().Image
	push := func(build string) {
		tagged := strings.Replace(name, "VERSION", build, 1)
		k.registry[tagged] = build
		k.setImage(tagged)
	}
	push("old")
	k.runFor(time.Minute)
	push("new")
	return k, p
}

func (k *controller) runFor(d time.Duration) {
	for range d / time.Second {
		k.sync()
		k.pass(time.Second)
	}
}

func (k *controller) builds() (text string) {
	for ordinal := range k.replicas() {
		text += " " + k.records[ordinal].build
	}
	return text[1:]
}

func TestRollout(t *testing.T) {
	_, text := load(t)
	for name, c := range map[string]struct {
		fault        func(*paper)
		says, builds string
	}{
		"nothing fails":           {func(*paper) {}, "replaced 3 of 3", "new new new"},
		"a pod is down":           {func(p *paper) { p.down[0] = true }, "dunlin-0 ready=false", "old old old"},
		"a pod is cut off":        {func(p *paper) { p.cutOff[1] = true }, "do not stop dunlin-2", "old old old"},
		"a pod of 0.5 is cut off": {func(p *paper) { p.cutOff[1], p.older = true, true }, "under-replicated: 1024", "old old old"},
		"a pod fails on the way":  {func(p *paper) { p.onStop = func() { p.down[0] = true } }, "2 of 3 pods", "old old new"},
		"the new pod never works": {func(p *paper) { p.onStop = func() { p.down[2] = true } }, "dunlin-2 ready=false", "old old new"},
	} {
		t.Run(name, func(t *testing.T) {
			k, p := onPaper(t, text)
			c.fault(p)
			k.runFor(time.Minute)
			out, err := k.roll(t, "40")
			if (err == nil) != (c.builds == "new new new") || !strings.Contains(out, c.says) || k.builds() != c.builds || p.harm != nil {
				t.Errorf("the pods run %s, harm: %q; roll: %v\n%s", k.builds(), p.harm, err, out)
			}
			p.down, p.cutOff, p.onStop = nil, nil, func() {}
			if out, err = k.roll(t); err != nil || k.builds() != "new new new" || p.harm != nil {
				t.Errorf("after the repair, the pods run %s, harm: %q; roll: %v\n%s", k.builds(), p.harm, err, out)
			}
		})
	}
}

// Each of these settings does harm under the controller's rules. Release 0.3 had the first two.
func TestOtherManifestsFail(t *testing.T) {
	_, text := load(t)
	t.Run("RollingUpdate", func(t *testing.T) {
		for harm, down := range map[string]bool{"another was down": true, "before minReadySeconds": false} {
			k, p := onPaper(t, strings.Replace(text, "type: OnDelete", "type: RollingUpdate", 1))
			p.down[0] = down
			if out, err := k.roll(t); err == nil || !strings.Contains(out, "OnDelete") {
				t.Errorf("roll: %v\n%s", err, out)
			}
			if k.runFor(time.Minute); !strings.Contains(strings.Join(p.harm, ";"), harm) {
				t.Errorf("harm: %q, want %q", p.harm, harm)
			}
		}
	})
	t.Run("latest", func(t *testing.T) {
		k, _ := onPaper(t, strings.Replace(text, "dunlin:VERSION", "dunlin:latest", 1))
		if out, _ := k.roll(t); !strings.Contains(out, "needs an image with a new tag") {
			t.Errorf("roll: %s", out)
		}
		k.revision++ // kubectl rollout restart
		if out, err := k.roll(t); err != nil || k.builds() != "old old old" {
			t.Errorf("the pods run %s; roll: %v\n%s", k.builds(), err, out)
		}
	})
	t.Run("OrderedReady", func(t *testing.T) {
		if _, p := onPaper(t, strings.Replace(text, "Policy: Parallel", "Policy: OrderedReady", 1)); p.founded {
			t.Error("the first founder did not hold up the others")
		}
	})
}

package kubernetes

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
)

// A set is one Dunlin cluster in a namespace.
type set struct {
	*namespace
	name   string      // of the StatefulSet, its Service and its Secret
	tls    *tls.Config // nil for plain HTTP
	url    string      // of the Service
	token  string
	client *http.Client
	stored []entry // all acknowledged writes
}

// newSet makes the Secret of a set that is yet to be installed.
func (n *namespace) newSet(name string) *set {
	n.Helper()
	n.sh("kubectl create secret generic %s --from-literal=secret=$(openssl rand -hex 32)", name)
	return &set{namespace: n, name: name}
}

// helm returns the command that installs or upgrades a release. Its pods request little, so that several stories fit the machines.
func helm(release, flags string) string {
	return fmt.Sprintf("helm upgrade --install %s %schart --set image=%snew,resources.requests.cpu=100m,resources.requests.memory=100Mi %s",
		release, packaging, images, flags)
}

// install founds the release "dunlin" in a new namespace.
func install(t *testing.T, replicas int, flags string) *set {
	t.Helper()
	s := newNamespace(t).newSet("dunlin")
	s.sh("%s --set replicas=%d", helm("dunlin", flags), replicas)
	s.connect(replicas)
	return s
}

// apply applies a plain manifest, with an image and small requests.
func (s *set) apply(file, tag string) {
	s.Helper()
	s.sh("sed 's,%[1]sVERSION,%[1]s%[2]s,; s/cpu: 500m/cpu: 100m/' %[3]s | kubectl apply -f -", images, tag, file)
}

// connect waits for an installed set, and prepares the requests to its Service.
func (s *set) connect(replicas int) {
	s.Helper()
	s.awaitPods(replicas)
	ip := s.get("service/"+s.name, ".spec.clusterIP")
	s.url = "http://" + ip + ":8000"
	if s.tls != nil {
		s.url = "https://" + ip + ":8443"
	}
	s.client = s.newClient(false)
	if s.token == "" {
		s.token = s.dunlin("user add ada --admin")
	}
	s.awaitMembers(replicas)
}

// dunlin runs a command in pod 0.
func (s *set) dunlin(command string) string {
	s.Helper()
	return s.sh("kubectl exec %s-0 -- /dunlin %s", s.name, command)
}

// scale sets the number of pods, and waits for the result.
func (s *set) scale(replicas int) {
	s.Helper()
	s.sh("kubectl scale statefulset/%s --replicas=%d", s.name, replicas)
	s.settle(replicas)
}

// settle waits until both Kubernetes and Dunlin count so many sound nodes, and no others.
func (s *set) settle(replicas int) {
	s.Helper()
	s.awaitPods(replicas)
	s.awaitMembers(replicas)
	s.await(func() error { // a yes means that no data moves any more
		_, err := s.request(s.client, "GET", "/cluster/may-stop/"+s.name+"-0", nil)
		return err
	})
}

func (s *set) awaitPods(replicas int) {
	s.Helper()
	for _, field := range []string{"replicas", "availableReplicas"} {
		s.sh("kubectl wait statefulset/%s --for 'jsonpath={.status.%s}=%d' --timeout %v", s.name, field, replicas, patience)
	}
}

func (s *set) awaitMembers(want int) {
	s.Helper()
	s.await(func() error {
		body, err := s.request(s.client, "GET", "/cluster/overview", nil)
		if err != nil {
			return err
		}
		var overview struct {
			Members []struct {
				Ready bool
			}
			Replication struct {
				Lacking *int `json:"underreplicated_partitions"`
			}
		}
		if err := json.Unmarshal(body, &overview); err != nil {
			return err
		}
		sound := len(overview.Members) == want && overview.Replication.Lacking != nil && *overview.Replication.Lacking == 0
		for _, m := range overview.Members {
			sound = sound && m.Ready
		}
		if !sound {
			return fmt.Errorf("want %d ready members that have all their data: %s", want, body)
		}
		return nil
	})
}

// expectImage checks that all pods have the image with this tag.
func (s *set) expectImage(tag string) {
	s.Helper()
	got := s.sh("kubectl get pods -l app.kubernetes.io/name=%s --no-headers -o custom-columns=:.spec..image | sort -u", s.name)
	if got != images+tag {
		s.Fatalf("the pods have the images %q, want only the tag %s", got, tag)
	}
}

package sim

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/cockroachdb/datadriven"
)

// add adds the argument by=… to a counter, and returns the count.
func (s *story) add(d *datadriven.TestData) (string, error) {
	resp, body, err := s.send(d, "POST", "w", "")
	if err != nil {
		return "", err
	}
	if resp.StatusCode != http.StatusOK {
		return told(resp, body), nil
	}
	return body, nil
}

// patch sends its input as a merge patch.
func (s *story) patch(d *datadriven.TestData) (string, error) {
	resp, body, err := s.send(d, "PATCH", "w", d.Input)
	if err != nil {
		return "", err
	}
	return told(resp, body), nil
}

// restarts restarts a node times=… times, and has it add 1 to the counter after each start.
func (s *story) restarts(d *datadriven.TestData) (count string, err error) {
	times, err := strconv.Atoi(arg(d, "times", ""))
	if err != nil {
		return "", err
	}
	m := s.roles[arg(d, "at", "p1")]
	for range times {
		if err := m.stop(); err != nil {
			return "", err
		}
		if err := m.start(false); err != nil {
			return "", err
		}
		time.Sleep(5 * time.Second)
		if count, err = call(s.w.observer, "POST", m.url()+storyPath+"?add=1", ""); err != nil {
			return "", err
		}
	}
	return count, nil
}

// size tells whether the largest copy of the key has values of less than below=… bytes.
func (s *story) size(d *datadriven.TestData) (string, error) {
	var doc struct {
		Replicas []struct {
			Copy struct{ Siblings []struct{ Size int } }
		}
	}
	below, err := strconv.Atoi(arg(d, "below", ""))
	if err != nil {
		return "", err
	}
	body, err := get(s.w.observer, s.roles["p1"].url()+"/cluster/explain"+strings.TrimPrefix(storyPath, "/kv"))
	if err == nil {
		err = json.Unmarshal([]byte(body), &doc)
	}
	most := 0
	for _, r := range doc.Replicas {
		for _, sibling := range r.Copy.Siblings {
			most = max(most, sibling.Size)
		}
	}
	return fmt.Sprint(0 < most && most < below), err
}

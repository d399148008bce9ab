package config

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// SplitPod splits a pod's name into the name of its StatefulSet and its ordinal.
func SplitPod(name string) (set string, ordinal int, ok bool) {
	dash := strings.LastIndexByte(name, '-')
	ordinal, err := strconv.Atoi(name[dash+1:])
	if dash < 1 || err != nil {
		return "", 0, false
	}
	return name[:dash], ordinal, true
}

func (c Config) checkKubernetes() error {
	if !c.Kubernetes {
		return nil
	}
	if _, _, ok := SplitPod(c.Name); !ok {
		return fmt.Errorf("%q is no pod of a StatefulSet; set --name (DUNLIN_NAME) to the pod's name, such as dunlin-0", c.Name)
	}
	if c.LeaveOnStop {
		return errors.New("a pod leaves only when its set shrinks; remove --leave-on-stop (DUNLIN_LEAVE_ON_STOP)")
	}
	return nil
}

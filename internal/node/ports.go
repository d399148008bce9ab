package node

import (
	"fmt"
	"strings"
	"syscall"

	"github.com/dunlindb/dunlin/internal/config"
)

// listenProblem blames the setting flag for err, and gives advice if the port of addr is in use. It compares texts, because
// memberlist does not wrap all errors.
func listenProblem(flag, addr string, err error) error {
	if inUse := syscall.EADDRINUSE; strings.Contains(err.Error(), inUse.Error()) {
		err = fmt.Errorf("cannot listen on %s: %w; stop what listens there, or give another port", addr, inUse)
	}
	return config.Problem(flag, err)
}

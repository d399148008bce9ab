package poll

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"
)

// TimedOut ends a test that has waited too long in real time, and has seen no wrong value.
//
// The test fails, unless DUNLIN_TIMEOUTS names a file. The gate sets that variable for a test's first try, and runs each test in the
// file once more. The first try then counts as skipped, so go test still fails for any other error, earlier or later.
func TimedOut(t testing.TB, format string, args ...any) {
	t.Helper()
	why, file := fmt.Sprintf(format, args...), os.Getenv("DUNLIN_TIMEOUTS")
	if file == "" || virtual(time.Now()) {
		t.Fatalf("%s", why)
	}
	if err := record(file, t.Name(), why); err != nil {
		t.Fatalf("%s (recording the timeout: %v)", why, err)
	}
	t.Skip("timed out: " + why)
}

// packageDir is read before any test can change the working directory.
var packageDir, errPackageDir = os.Getwd()

// record appends one line to the file: the package's directory, the top-level test and the reason, with tabs between them.
func record(file, test, why string) error {
	if errPackageDir != nil {
		return errPackageDir
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	top, _, _ := strings.Cut(test, "/")
	_, err = fmt.Fprintf(f, "%s\t%s\t%.200q\n", packageDir, top, why)
	return err
}

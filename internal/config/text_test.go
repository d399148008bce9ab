package config

import (
	"os"
	"strings"
	"testing"
)

func TestSettingsAsPeopleTypeThem(t *testing.T) {
	t.Setenv("HOME", "/home/ada")
	for _, c := range []struct{ flag, text, want string }{
		{"replace", "off", "false"}, {"loopback-hosts", "On\r", "true"}, {"leave-on-stop", "1", "true"},
		{"https", "off", ""}, {"pprof", "false", ""}, {"seeds", "none", ""}, {"trusted-origins", "None", ""},
		{"access", "Required\n", "required"}, {"log-level", "WARNING", "warn"}, {"default-timeout", "5 S", "5s"},
		{"weight", "010", "10"}, {"weight", "00", "0"}, {"partitions", "0x400", "0x400"},
		{"zone", "no", "no"}, {"name", "N1\r", "N1"},
		{"data", "~/dunlin", "/home/ada/dunlin"}, {"tls-key", "~", "/home/ada"}, {"data", "/data\r", "/data"}, {"data", "./~/a$b", "./~/a$b"},
		{"secret", "pa$$word${x}\n", "pa$$word${x}\n"}, {"secret", "$2a$10$abc", "$2a$10$abc"},
		{"secret-accept", "off", ""}, {"secret-accept", "none\r", "none"},
	} {
		if got, err := Normalize(c.flag, c.text); err != nil || got != c.want {
			t.Errorf("%s: %q became %q, %v; want %q", c.flag, c.text, got, err, c.want)
		}
	}
	for _, c := range []struct{ flag, text, want string }{
		{"secret", "${HIDDEN}", "does not expand"}, {"secret", "$HIDDEN", "does not expand"}, {"secret-accept", "$(cat HIDDEN)", "does not expand"},
		{"secret", "none", "would be the secret"}, {"secret", "off", "would be the secret"}, {"secret-accept", "None", "would be the secret"},
		{"data", "$HOME/dunlin", "does not expand"}, {"data", "/var/dunlin-${NAME}", "does not expand"}, {"advertise", "$(POD_IP)", "does not expand"},
		{"seeds", "n1@$HOST:8200", "does not expand"}, {"name", "{{ host }}", "does not expand"},
		{"data", `"/data"`, "remove the quotes"}, {"data", "“/data”", "remove the quotes"}, {"data", "~bob/x", "full path"}, {"data", "/a\n/b\n", "line end"},
		{"replace", "maybe", "neither on nor off"}, {"leave-timeout", "600", "unit"}, {"log-level", "trace", "use debug"},
	} {
		if got, err := Normalize(c.flag, c.text); err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "HIDDEN") {
			t.Errorf("%s: %q became %q, %v; want an error with %q", c.flag, c.text, got, err, c.want)
		}
	}
}

// Earlier releases took every path literally. A node must not start with an empty directory beside its data.
func TestADirectoryWithALiteralNameIsNotLeftBehind(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, dir := range []string{"~/dunlin", "${NAME}", "data\r"} {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := Path("~/dunlin"); err == nil || !strings.Contains(err.Error(), `"./~/dunlin", which exists`) {
		t.Errorf("%q, %v", got, err)
	}
	for _, dir := range []string{"./~/dunlin", "${NAME}", "data\r"} {
		if got, err := Path(dir); err != nil || got != dir {
			t.Errorf("%q became %q, %v", dir, got, err)
		}
	}
}

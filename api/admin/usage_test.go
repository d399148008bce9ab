package admin

import "testing"

func TestSizesAsPeopleTypeThem(t *testing.T) {
	for value, want := range map[string]string{
		`"20GiB"`: "20GiB", `"20 gb"`: "20GB", `"1.5G"`: "1536MiB", `"500Mi"`: "500MiB", `1001`: "1001B", `2e9`: "2GB",
		`null`: "0B", `""`: "0B", `"none"`: "0B",
		`0`: "", `-1`: "", `"1,5GB"`: "", `"10%"`: "", `true`: "", `"1e30"`: "", `[1]`: "",
	} {
		got := ""
		if size, p := sizeProperty("max_size", []byte(value)); p == nil {
			got = SizeText(*size)
		}
		if got != want {
			t.Errorf("%s is shown as %q, want %q", value, got, want)
		}
	}
}

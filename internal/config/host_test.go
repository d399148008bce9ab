package config

import "testing"

// hostTexts maps what users type to the host. An empty host stands for a refusal.
var hostTexts = map[string]Host{
	"db.example.com": "db.example.com", " DB.Example.com.\r": "db.example.com", "db.example.com:8000": "db.example.com",
	"https://db.example.com/": "db.example.com", "Private": "private", "n1.my_net": "n1.my_net", "bücher.example": "xn--bcher-kva.example",
	"192.0.2.1:80": "192.0.2.1", "FD00:0::1": "fd00::1", "[fd00::1]:8000": "fd00::1",
	"": "", "*": "", "*.example.com": "", ".example.com": "", "a.example b.example": "", "a.example;b.example": "", "192.0.2.0/24": "",
	`"db.example.com"`: "", "ada@db.example.com": "",
}

func TestHost(t *testing.T) {
	for text, want := range hostTexts {
		var got Host
		if err := got.UnmarshalText([]byte(text)); got != want || (err != nil) != (want == "") {
			t.Errorf("%q: got %q and %v, want %q", text, got, err, want)
		}
	}
}

func FuzzHost(f *testing.F) {
	for text := range hostTexts {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var host, again Host
		if host.UnmarshalText([]byte(text)) != nil {
			return
		}
		if err := again.UnmarshalText([]byte(host)); err != nil || again != host {
			t.Errorf("%q is %q, and that is %q: %v", text, host, again, err)
		}
	})
}

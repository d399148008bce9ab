package backup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/klauspost/compress/zstd"
)

// splitParts returns the parts of a backup, which share its memory.
func splitParts(backup []byte) (parts [][]byte) {
	for len(backup) > 0 {
		end := bytes.Index(backup[1:], []byte(marker)) + 1
		if end == 0 {
			end = len(backup)
		}
		parts, backup = append(parts, backup[:end]), backup[end:]
	}
	return parts
}

// released is a backup of format 1. The file must never change.
func released() []byte { return must(os.ReadFile("testdata/format1.dunlin")) }

func TestTheReleasedFormatIsRead(t *testing.T) {
	var got []string
	info, err := scan(t.Context(), memory(released()), false, func(p part) error {
		for line := range bytes.Lines(p.lines) {
			r := must(parseObject(line))
			for _, v := range r.Values {
				got = append(got, fmt.Sprintf("%s %q %q %s %s %d", r.Bucket, r.Key, v.Bytes, v.ContentType, v.ContentEncoding, v.Expires.Year()))
			}
		}
		return nil
	})
	for _, b := range info.Buckets {
		got = append(got, b.Name+" "+Describe(b.Properties))
	}
	for _, u := range info.Users {
		got = append(got, fmt.Sprint(u.Name, u.Write, len(u.Tokens[0].SHA256)))
	}
	want := []string{
		`cache "k" "v" text/plain  2036`, `people "\xfe" "\xff\x00" a/b gzip 1`, `people "\xfe" "new" a/b  1`,
		"cache conflict=lww", "people ", "shop[people] 64",
	}
	if diff := cmp.Diff(want, got); err != nil || diff != "" || info.Totals != (Totals{2, 6}) {
		t.Errorf("%v, %+v, %s", err, info.Totals, diff)
	}
}

func TestZstdUnpacksABackup(t *testing.T) {
	unpacker := must(zstd.NewReader(nil))
	defer unpacker.Close()
	if text := must(unpacker.DecodeAll(released(), nil)); bytes.Count(text, []byte("\n")) != 7 || !bytes.HasPrefix(text, []byte(`{"dunlin_backup":1,`)) {
		t.Errorf("%s", text)
	}
}

func TestEveryCutAndEveryChangedByteIsNoticed(t *testing.T) {
	whole := released()
	for i := range whole {
		_, err := Verify(t.Context(), memory(whole[:i]))
		if _, damaged := errors.AsType[*DamageError](err); !damaged || !strings.Contains(err.Error(), "cut off") {
			t.Fatalf("cut at %d: %v", i, err)
		}
		changed := slices.Clone(whole)
		changed[i] ^= 0xff
		if _, err := Verify(t.Context(), memory(changed)); err == nil {
			t.Fatalf("byte %d was changed", i)
		}
		// One changed byte costs one part, also if it is in the part's length.
		if info, err := scan(t.Context(), memory(changed), true, nil); i >= len(splitParts(whole)[0]) && (err != nil || len(info.Damages) != 1 || info.Keys == 0) {
			t.Fatalf("byte %d: %+v, %v", i, info, err)
		}
	}
}

func TestPartsInTheWrongPlaceAreNoticed(t *testing.T) {
	p := splitParts(released())
	packer := must(newPacker())
	for want, parts := range map[string][][]byte{
		"part 2 is missing":             {p[0], p[2], p[3]},
		"part 3 is missing":             {p[0], p[1], p[1], p[2], p[3]},
		"part 1 is missing":             p[1:],
		"part 5 is one too many":        append(p[:4:4], p...),
		"part 2 is from another backup": {p[0], must(pack(packer, new(bytes.Buffer), &trailer{Part: 2, Backup: "other", Last: true}))},
		"use a later dunlin":            {must(pack(packer, bytes.NewBufferString(`{"dunlin_backup":2}`+"\n"), &trailer{Part: 1}))},
		"no backup":                     {[]byte("key,value\n")},
	} {
		_, err := Verify(t.Context(), memory(slices.Concat(parts...)))
		wantError(t, err, want)
	}
}

// No input causes a panic or an endless loop, and a backup without damages passes Verify.
func FuzzScan(f *testing.F) {
	f.Add(released())
	f.Fuzz(func(t *testing.T, backup []byte) {
		info, err := scan(t.Context(), memory(backup), true, nil)
		if _, strict := Verify(t.Context(), memory(backup)); (strict == nil) != (err == nil && len(info.Damages) == 0) {
			t.Errorf("%v, but %v and %v", strict, err, info.Damages)
		}
	})
}

func FuzzObject(f *testing.F) {
	f.Add([]byte(`{"bucket":"b","key":"/g==","key_encoding":"base64","values":[{"value":"v","expires":"2036-01-01T00:00:00Z"}]}`))
	f.Fuzz(func(t *testing.T, line []byte) {
		r, err := parseObject(line)
		var out bytes.Buffer
		if err != nil || appendLine(&out, objectOf(r)) != nil {
			return
		}
		if again, err := parseObject(out.Bytes()); err != nil || !cmp.Equal(r, again) {
			t.Errorf("%+v became %+v, %v", r, again, err)
		}
	})
}

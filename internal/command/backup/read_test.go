package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/command/bulk"
	"github.com/dunlindb/dunlin/internal/proof/property"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
)

var testPacker = must(newPacker())

// nextPart returns the part that follows those of info, and adds it to info. A part without a bucket is the first or the last.
func nextPart(info *Info, bucket string, keys ...string) []byte {
	var lines bytes.Buffer
	t := info.last
	t.Part, t.Bucket, t.Last = t.Part+1, bucket, bucket == "" && t.Part > 0
	if t.Part == 1 {
		must(0, appendLine(&lines, info.Catalogue))
	}
	for _, key := range keys {
		must(0, appendLine(&lines, objectOf(bulk.Record{Bucket: bucket, Key: key, Values: []bulk.Value{{Bytes: []byte("v")}}})))
		t.After, t.Total = []byte(key), Totals{t.Total.Keys + 1, t.Total.Bytes + 1}
	}
	part := must(info.packNext(testPacker, &lines, &t))
	info.last = t
	return part
}

func sampleInfo(id string) Info {
	return Info{last: trailer{Backup: id}, Catalogue: Catalogue{
		Format: format, Cluster: id, Prefix: []byte("k"), Users: []client.User{{Name: "shop"}},
		Buckets: []Bucket{
			{Name: "a", Properties: client.Properties{"type": "counter"}}, {Name: "b", Properties: client.Properties{}},
			{Name: "c", Properties: client.Properties{"ttl": "1h"}}, {Name: "empty", Properties: client.Properties{"conflict": "lww"}},
		},
	}}
}

// sampleParts returns a backup of 8 parts, of which 6 have a key each.
func sampleParts() (info Info, parts [][]byte) {
	info = sampleInfo("sample")
	for i, bucket := range []string{"", "a", "a", "b", "c", "c", "c", ""} {
		if bucket == "" {
			parts = append(parts, nextPart(&info, ""))
		} else {
			parts = append(parts, nextPart(&info, bucket, fmt.Sprint("k", i)))
		}
	}
	return info, parts
}

// harm returns a part with one kind of damage. The part does not stay whole inside the result.
func harm(t *rapid.T, part []byte) []byte {
	at := rapid.IntRange(0, len(part)-1).Draw(t, "at")
	noise := rapid.SliceOfN(rapid.Byte(), 1, 40).Draw(t, "noise")
	switch part = slices.Clone(part); rapid.IntRange(0, 5).Draw(t, "kind") {
	case 0:
		return nil
	case 1:
		return part[:at]
	case 2:
		return part[at+1:]
	case 3:
		return make([]byte, len(part)+at*20)
	case 4:
		return slices.Insert(part, min(max(at, 1), len(part)-5), noise...)
	}
	part[at] ^= noise[0] | 1
	return part
}

func TestEachWholePartCountsWhicheverOthersAreDamaged(t *testing.T) {
	whole, parts := sampleParts()
	property.Check(t, func(r *rapid.T) {
		var file []byte
		var intact, visited []int
		for i, part := range parts {
			if rapid.Bool().Draw(r, "harmed") {
				part = harm(r, part)
			} else {
				intact = append(intact, i+1)
			}
			file = append(file, part...)
		}
		pipe := must(Spool(iotest.HalfReader(bytes.NewReader(file))))
		defer pipe.Close()
		_, strict := Verify(t.Context(), pipe) // the second reading begins in the copy, and continues in the pipe
		info, err := scan(t.Context(), pipe, true, func(p part) error {
			if !bytes.Contains(p.lines, fmt.Appendf(nil, `"k%d"`, p.Part-1)) && !p.Last {
				r.Errorf("part %d has %s", p.Part, p.lines)
			}
			visited = append(visited, p.Part)
			return nil
		})
		if err != nil && len(intact) > 0 || (strict == nil) != (err == nil && len(info.Damages) == 0) || strict == nil && len(visited) != 7 {
			r.Fatalf("%v, but %v and %v", strict, err, info.Damages)
		}
		for _, number := range intact {
			if number > 1 && !slices.Contains(visited, number) {
				r.Fatalf("part %d is not among %v", number, visited)
			}
			if number == 1 || number == 8 {
				if diff := cmp.Diff(whole.Catalogue, info.Catalogue); diff != "" {
					r.Fatal(diff)
				}
				continue
			}
			want := whole.Buckets[[]int{0, 0, 1, 2, 2, 2}[number-2]]
			if i := info.indexOf(want.Name); i < 0 || !cmp.Equal(want, info.Buckets[i]) || string(info.Prefix) != "k" {
				r.Fatalf("part %d: %+v", number, info.Catalogue)
			}
		}
	})
}

// chained is a backup of format 1 whose trailers have the fields previous and catalogue. The file must never change.
func chained() []byte { return must(os.ReadFile("testdata/format1-chained.dunlin")) }

func TestABackupWithoutItsFirstPartIsRestored(t *testing.T) {
	if info := must(Verify(t.Context(), memory(chained()))); info.Keys != 2 || info.last.Previous == "" {
		t.Errorf("%+v", info)
	}
	parts, to := splitParts(chained()), testnode.Start(t)
	res, _, err := restore(t, to, memory(slices.Concat(parts[1:len(parts)-1]...)), RestoreOptions{SkipDamaged: true})
	if p := must(to.Bucket("cache").Properties(t.Context())); err != nil || res.Keys != 2 || len(res.Damages) != 2 || p["conflict"] != "lww" {
		t.Errorf("%+v, %v, %v", res, p, err)
	}
	res, notes, err := restore(t, testnode.Start(t), memory(released()[1:]), RestoreOptions{SkipDamaged: true, Buckets: []string{"people"}})
	if err != nil || res.Keys != 1 || !strings.Contains(fmt.Sprint(res.Damages), "the properties of bucket people were only in part 1") {
		t.Errorf("release 0.3: %q, %+v, %v", notes, res, err)
	}
}

// Two jobs continue after the same first part. The second sees a new key, so its part ends earlier, with the same counts.
func TestAMixtureOfTwoJobsDoesNotVerify(t *testing.T) {
	one := sampleInfo("same")
	first := nextPart(&one, "")
	two := one
	nextPart(&one, "a", "k1", "k2")
	mixture := slices.Concat(first, nextPart(&two, "a", "k0", "k1"), nextPart(&one, "a", "k3"), nextPart(&one, ""))
	_, err := Verify(t.Context(), memory(mixture))
	wantError(t, err, "part 3 is from another job")
	if info := must(scan(t.Context(), memory(mixture), true, nil)); info.Keys != 3 || len(info.Damages) != 1 {
		t.Errorf("%+v", info)
	}
}

// badDisk is a file whose second sector cannot be read.
type badDisk []byte

func (d badDisk) ReadAt(p []byte, at int64) (int, error) {
	if at >= 8192 {
		return bytes.NewReader(d).ReadAt(p, at)
	}
	if n := copy(p, d[min(at, 4096):4096]); n < len(p) {
		return n, syscall.EIO
	}
	return len(p), nil
}

func (d badDisk) Open(context.Context) (io.ReadCloser, error) {
	return io.NopCloser(&sectors{file: d, size: int64(len(d))}), nil
}

func TestAnUnreadableSectorCostsOnlyItsParts(t *testing.T) {
	info := sampleInfo("long")
	file, lost := nextPart(&info, ""), int64(0)
	for i := range 50 {
		begin := len(file)
		if file = append(file, nextPart(&info, "a", fmt.Sprint(i))...); begin < 8192 && len(file) > 4096 {
			lost++
		}
	}
	file = append(file, nextPart(&info, "")...)
	if _, err := Verify(t.Context(), badDisk(file)); !errors.Is(err, syscall.EIO) {
		t.Error(err)
	}
	got := must(scan(t.Context(), badDisk(file), true, nil))
	if got.Keys != 50-lost || !got.last.Last || !errors.Is(got.Damages[0], syscall.EIO) {
		t.Errorf("%d keys, %v", got.Keys, got.Damages)
	}
}

// Any bytes in place of any stretch of a backup leave the parts around that stretch readable.
func FuzzDamage(f *testing.F) {
	f.Add(uint16(3), uint16(400), []byte(marker+"\x00\x01\x00\x00"))
	whole := chained()
	f.Fuzz(func(t *testing.T, from, length uint16, noise []byte) {
		begin := int(from) % len(whole)
		end := min(begin+int(length), len(whole))
		var visited []int
		_, err := scan(t.Context(), memory(slices.Concat(whole[:begin], noise, whole[end:])), true, func(p part) error {
			visited = append(visited, p.Part)
			return nil
		})
		at := 0
		for i, part := range splitParts(whole) {
			if untouched := at >= end || at+len(part) <= begin; untouched && (err != nil || i > 0 && !slices.Contains(visited, i+1)) {
				t.Errorf("part %d is not among %v: %v", i+1, visited, err)
			}
			at += len(part)
		}
	})
}

package backup

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dunlindb/dunlin/client"
	"github.com/dunlindb/dunlin/internal/proof/testnode"
	"github.com/dunlindb/dunlin/internal/proof/tier"
)

// night runs the job with --keep 2.
func night(t *testing.T, c *client.Client, shelf Shelf, change ...func(*SaveOptions)) (string, error) {
	opt := SaveOptions{Cluster: "c", Observer: observe(new([]string))}
	for _, f := range change {
		f(&opt)
	}
	res, err := SaveDated(t.Context(), c, shelf, 2, opt)
	return res.Place, err
}

func ignore(string) {}

func wantShelved(t *testing.T, shelf Shelf, want ...string) {
	t.Helper()
	var got []string
	for _, b := range must(shelf.List(t.Context())) {
		got = append(got, shelf.Place(b.Name))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the shelf has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// spoiling is a Shelf that stores a part of each new backup wrongly, and does not say so.
type spoiling struct{ Shelf }

func (s spoiling) Create(ctx context.Context, name string) (Store, error) {
	store, err := s.Shelf.Create(ctx, name)
	return spoiled{store}, err
}

type spoiled struct{ Store }

func (s spoiled) Append(ctx context.Context, number int, part []byte) error {
	if number == 2 {
		part[len(part)/2] ^= 1
	}
	return s.Store.Append(ctx, number, part)
}

func (s spoiled) Close() error {
	closeIfCloser(s.Store)
	return nil
}

func TestNightsKeepTheLastGoodBackupsOfTheirOwnKind(t *testing.T) {
	c, fresh := testnode.Start(t), testnode.Start(t)
	put(t, c.Bucket("orders"), "k", "v", client.Write{})
	partial := func(o *SaveOptions) { o.Prefix = "k" }
	anew := func(o *SaveOptions) { o.Cluster = "founded anew" }
	for name, shelf := range map[string]Shelf{
		"directory": must(DirShelf(t.TempDir())), "S3": must(S3Shelf(t.Context(), "s3://backups/nightly", fakeS3(t))),
	} {
		t.Run(name, func(t *testing.T) {
			store := must(shelf.Create(t.Context(), "by-hand"))
			must(Save(t.Context(), c, store, saveOptions()))
			closeIfCloser(store)
			byHand := shelf.Place("by-hand")

			must(night(t, c, shelf))
			two, three := must(night(t, c, shelf)), must(night(t, c, shelf))
			wantShelved(t, shelf, two, three, byHand)

			_, err := night(t, c, spoiling{shelf})
			wantError(t, err, "reading the backup again")
			_, err = night(t, fresh, shelf) // all keys were deleted
			wantError(t, err, "no keys were found")
			_, err = night(t, fresh, shelf, anew)
			wantError(t, err, "no keys were found")
			wantShelved(t, shelf, two, three, byHand)

			must(night(t, c, shelf, partial))
			five, six := must(night(t, c, shelf, partial)), must(night(t, c, shelf, partial))
			if got := must(Newest(t.Context(), shelf, ignore)); got != three {
				t.Errorf("the newest complete backup is %s, want %s", got, three)
			}

			_, err = night(t, c, shelf, anew)
			wantError(t, err, "of another cluster")
			eight, nine := must(night(t, c, shelf, anew)), must(night(t, c, shelf, anew))
			wantShelved(t, shelf, two, three, five, six, eight, nine, byHand)
			_, err = Newest(t.Context(), shelf, ignore)
			wantError(t, err, nine+", "+three)
		})
	}
}

func TestDamagedBackupsAreNeitherCompleteNorCounted(t *testing.T) {
	c := testnode.Start(t)
	put(t, c.Bucket("orders"), "k", "v", client.Write{})
	dir, inS3 := must(DirShelf(t.TempDir())), must(S3Shelf(t.Context(), "s3://backups/nightly", fakeS3(t)))
	edit := func(change func([]byte) []byte) func(string) {
		return func(name string) {
			must(0, os.WriteFile(dir.Place(name), change(must(os.ReadFile(dir.Place(name)))), 0o600))
		}
	}
	for _, test := range []struct {
		shelf  Shelf
		damage func(name string)
	}{
		{dir, edit(func(b []byte) []byte { b[50] ^= 1; return b })},
		{dir, edit(func(b []byte) []byte { return b[:len(b)-30] })},
		{dir, edit(func(b []byte) []byte { return slices.Concat(splitParts(b)[:2]...) })},
		{dir, edit(func([]byte) []byte { return nil })},
		{inS3, func(name string) { must(0, inS3.(s3Shelf).at(name).remove(t.Context(), []string{nameOfPart(3)})) }},
	} {
		good, bad := must(night(t, c, test.shelf)), must(night(t, c, test.shelf))
		test.damage(must(test.shelf.List(t.Context()))[1].Name)
		_, err := Newest(t.Context(), test.shelf, ignore)
		if all := must(List(t.Context(), test.shelf)); err == nil || all[0].Err != nil || all[1].Err == nil {
			t.Errorf("%s: --newest gives %v, and the list %v", bad, err, all)
		}
		res := must(SaveDated(t.Context(), c, test.shelf, 2, saveOptions()))
		wantShelved(t, test.shelf, good, bad, res.Place)
		wantError(t, errors.Join(res.Damaged...), bad)
		wantShelved(t, test.shelf, res.Place, must(night(t, c, test.shelf)))
	}
}

func TestAnUnreadableOldBackupDoesNotHideANewOne(t *testing.T) {
	c, shelf := fourBuckets(t), must(DirShelf(t.TempDir()))
	old := must(night(t, c, shelf, func(o *SaveOptions) { o.Prefix = "1" }))
	must(0, os.Truncate(old, 30))
	want := must(night(t, c, shelf))
	var notes []string
	if got, err := Newest(t.Context(), shelf, observe(&notes).Note); got != want || !strings.Contains(fmt.Sprint(notes), old) {
		t.Errorf("%s, %q, %v", got, notes, err)
	}
}

func TestANightRemovesInterruptedFilesAndSparesARunningJob(t *testing.T) {
	c, dir := testnode.Start(t), t.TempDir()
	put(t, c.Bucket("orders"), "yesterday", "v", client.Write{})
	shelf := must(DirShelf(dir))
	begin := func(name string) Store {
		store := must(shelf.Create(t.Context(), name))
		_, err := Save(t.Context(), c, failing{store, 3}, saveOptions())
		wantError(t, err, "the disk is full")
		return store
	}
	const running = "00002-2099-01-01T000000Z-00000000-aaaa"
	closeIfCloser(begin("00001-2026-01-01T000000Z-00000000-aaaa"))
	defer closeIfCloser(begin(running))
	closeIfCloser(begin("by-hand"))
	foreign := filepath.Join(dir, running+".dunlin.gpg")
	if err := os.WriteFile(foreign, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	put(t, c.Bucket("orders"), "today", "v", client.Write{})
	place := must(night(t, c, shelf))
	wantShelved(t, shelf, shelf.Place(running), place, shelf.Place("by-hand"))
	f := must(OpenFile(place))
	defer f.Close()
	if _, err := os.Stat(foreign); err != nil || must(Verify(t.Context(), f)).Keys != 2 {
		t.Errorf("a foreign file or today's key is lost: %v", err)
	}
}

// Jobs begin, finish and die in any order, while the clock jumps. Each job that finishes prunes.
func TestOverlappingJobsAndWrongClocksKeepTheNewestBackups(t *testing.T) {
	for seed := range tier.AllSeeds(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		keep := 1 + rng.IntN(3)
		var all, running, made []dated // the newest first
		for range 40 {
			if len(running) == 0 || rng.IntN(2) == 0 {
				d := nextDated(all, Catalogue{Begun: time.Unix(rng.Int64N(4e9), 0).UTC()})
				all, running = slices.Insert(all, 0, d), append(running, d)
				continue
			}
			i := rng.IntN(len(running))
			own := running[i]
			running = slices.Delete(running, i, i+1)
			at := slices.Index(all, own)
			if at < 0 || rng.IntN(4) == 0 {
				continue
			}
			all[at].Finished = true
			made = append(made, all[at])
			slices.SortFunc(made, func(a, b dated) int { return b.number - a.number })
			gone := surplus(all, own, keep)
			all = slices.DeleteFunc(all, func(d dated) bool { return slices.Contains(gone, d) })
			for _, d := range made[:min(keep, len(made))] {
				if !slices.Contains(all, d) {
					t.Fatalf("seed %d: %s is among the newest %d, and was removed", seed, d.Name, keep)
				}
			}
			finished := slices.DeleteFunc(slices.Clone(all), func(d dated) bool { return !d.Finished })
			if made[0].Name == own.Name && len(finished) > keep {
				t.Fatalf("seed %d: %d backups stay, want %d", seed, len(finished), keep)
			}
		}
	}
}

func TestUnfinishedBackupsInS3AreRemovedOnceTheyAreOld(t *testing.T) {
	now := time.Now()
	own := dated{number: 4, begun: now, Shelved: Shelved{Finished: true}}
	running, killed := dated{number: 3, begun: now.Add(-time.Hour)}, dated{number: 2, begun: now.Add(-24 * time.Hour)}
	foreign := dated{number: 1, series: "other"}
	if got := surplus([]dated{own, running, killed, foreign}, own, 1); !slices.Equal(got, []dated{killed}) {
		t.Errorf("removed: %v", got)
	}
}

func FuzzParseDated(f *testing.F) {
	f.Add(nextDated(nil, Catalogue{Begun: time.Unix(1e9, 0)}).Name)
	f.Fuzz(func(t *testing.T, name string) {
		d, ok := parseDated(Shelved{Name: name})
		if ok && !strings.Contains(name, fmt.Sprintf("%d-%s-%s-", d.number, d.begun.Format(nameTime), d.series)) {
			t.Errorf("%q became %+v", name, d)
		}
	})
}

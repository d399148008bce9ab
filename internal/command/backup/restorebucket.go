package backup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
)

// allReplicasWait is how long a listing waits for every replica before a majority has to do.
const allReplicasWait = 5 * time.Second

// target is a bucket of the cluster that a restore writes to.
type target struct {
	RestoredBucket
	want    client.Properties // of the backup; nil if they were in a damaged part
	have    client.Properties // in the cluster
	quota   any               // the max_size that the bucket gets after its keys; nil: none
	inUse   bool              // it holds keys, or may
	untyped int64             // keys whose values are restored past the bucket's type
	unheard bool              // a key was written as form.unheard
}

func (t *target) strong() bool { return t.have["consistency"] == "strong" }

// fixedDefaults are the same in every cluster. So a backup without one of these properties says that the bucket had the default.
// The defaults of n, r and w are those of the new cluster.
var fixedDefaults = client.Properties{
	"conflict": "siblings", "ttl": nil, "session": nil, "type": nil, "changes": nil, "consistency": nil, "sloppy": nil, "max_size": nil,
}

// differences returns the properties of the backup that the bucket does not have. nil stands for none.
func (t *target) differences() client.Properties {
	want := maps.Clone(fixedDefaults)
	maps.Copy(want, t.want)
	if t.quota != nil {
		delete(want, "max_size")
	}
	return differing(want, t.have)
}

// inspect reads the properties of a bucket, and whether it holds keys. Its error refuses the whole restore.
func (r *restorer) inspect(ctx context.Context, t *target, prefix string) (err error) {
	if t.have, err = r.client.Bucket(t.Name).Properties(ctx); status(err) == http.StatusBadRequest {
		return fmt.Errorf("bucket %s: %w", t.Name, err)
	} else if err != nil {
		return r.abandon(ctx, t, err)
	}
	t.inUse, err = r.holdsKeys(ctx, t, "")
	inTheWay := t.inUse && r.Existing == Refuse
	if inTheWay && prefix != "" {
		inTheWay, err = r.holdsKeys(ctx, t, prefix)
	}
	switch unsure := status(err) >= http.StatusInternalServerError; {
	case unsure && r.Existing != Refuse && !t.strong():
		t.inUse = true // the keys that have a quorum can still be restored
	case err != nil:
		return r.abandon(ctx, t, fmt.Errorf("checking whether it holds keys: %w", err))
	case inTheWay:
		return fmt.Errorf("bucket %s holds keys already; give --into NAME, or --existing keep or replace", t.Name)
	}
	return nil
}

// holdsKeys ignores the bucket's r. It hears every replica if all answer, and a majority otherwise. Where fallbacks
// take the writes in place of a majority, one replica has to do.
func (r *restorer) holdsKeys(ctx context.Context, t *target, prefix string) (bool, error) {
	b, opt := r.client.Bucket(t.Name), client.List{Prefix: prefix, Limit: 1, Timeout: pageTimeout}
	if t.strong() { // nodes of release 0.3 take no r there
		return listsKey(ctx, b, opt)
	}
	if !r.lagging {
		brief, cancel := context.WithTimeout(ctx, allReplicasWait)
		defer cancel()
		opt.R = "all"
		found, err := listsKey(brief, b, opt)
		if err == nil {
			return found, nil
		}
		r.lagging = !lasting(err)
	}
	limited, oneWillDo := ctx, r.writesWithoutMajority(t)
	if oneWillDo || len(r.down()) > 0 && needsEveryReplica(t.have) { // the client would repeat the request in vain for most of a minute
		brief, cancel := context.WithTimeout(ctx, allReplicasWait)
		defer cancel()
		limited = brief
	}
	opt.R = r.majority
	found, err := listsKey(limited, b, opt)
	if err == nil || !oneWillDo {
		return found, err
	}
	if status(err) != http.StatusServiceUnavailable { // the listing was only slow
		return listsKey(ctx, b, opt)
	}
	brief, cancel := context.WithTimeout(ctx, allReplicasWait)
	defer cancel()
	opt.R = "one"
	found, oneErr := listsKey(brief, b, opt)
	if oneErr != nil {
		return false, err
	}
	if !found {
		r.Note(fmt.Sprintf("bucket %s: no majority of the replicas answers; those that answer hold no key that is in the way", t.Name))
	}
	return found, nil
}

// writesWithoutMajority reports whether some keys of a bucket may lack a majority of their primaries, and can be restored nevertheless.
func (r *restorer) writesWithoutMajority(t *target) bool {
	n, _ := t.have["n"].(float64)
	majority, down := int(n)/2+1, len(r.down())
	plain := t.have["type"] == nil && t.want["type"] == nil && t.want["consistency"] == nil
	sloppy := t.have["sloppy"] != false && t.want["sloppy"] != false
	return plain && sloppy && r.Existing != Keep && down > 0 && int(n)-down < majority && len(r.members)-down >= majority
}

func listsKey(ctx context.Context, b *client.Bucket, opt client.List) (bool, error) {
	for {
		page, err := b.List(ctx, opt)
		if err != nil || len(page.Entries) > 0 || page.Next == "" {
			return err == nil && len(page.Entries) > 0, err
		}
		opt.After, opt.Limit = page.Next, 0
	}
}

// prepare gives an empty bucket its properties, and decides whether a bucket with other properties gets its keys.
func (r *restorer) prepare(ctx context.Context, t *target) error {
	if t.Unfinished != nil {
		return nil
	}
	why := "it holds keys, so it keeps its properties"
	if !t.inUse {
		refusal, err := r.giveProperties(ctx, t)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if t.Unfinished = err; err != nil { // with keys, the bucket would not get its properties from the next run
			return nil
		}
		if why = "it keeps the properties that it was given"; refusal != nil {
			why = refusal.Error()
		}
	}
	r.compare(t, why)
	if t.Unfinished == nil && t.strong() {
		r.Note(fmt.Sprintf("bucket %s is strong: restored keys get new versions and fences", t.Name))
	}
	return nil
}

// compare records the properties in which a bucket differs from the backup. Keys of a strong or typed bucket stay out of
// a bucket of another kind, because setting the property later would not convert them.
func (r *restorer) compare(t *target, why string) {
	lacking := t.differences()
	if len(lacking) == 0 || t.want == nil {
		return
	}
	has := client.Properties{}
	for name := range lacking {
		has[name] = t.have[name]
	}
	text := fmt.Sprintf("has %s, and the backup has %s: %s", spell(has, "none"), spell(lacking, "none"), why)
	_, otherConsistency := lacking["consistency"]
	cure := "dunlin bucket set " + t.Name + " " + spell(lacking, "")
	if otherConsistency {
		cure = "restore it with --bucket and --into NAME"
	}
	switch {
	case r.AcceptProperties:
		r.Note("bucket " + t.Name + " " + text)
	case lacking["consistency"] != nil || lacking["type"] != nil:
		t.Unfinished = fmt.Errorf("it %s; %s, or give --accept-properties", text, cure)
	case hasFixedDefault(has):
		t.Differs = fmt.Errorf("bucket %s %s; %s, or give --accept-properties", t.Name, text, cure)
	default: // somebody has chosen these properties, or they depend on the cluster
		r.Note(fmt.Sprintf("bucket %s %s; to change that: %s", t.Name, text, cure))
	}
}

// hasFixedDefault reports whether one of the properties has its value from fixedDefaults.
func hasFixedDefault(p client.Properties) bool {
	for name, value := range p {
		if unset, ok := fixedDefaults[name]; ok && value == unset {
			return true
		}
	}
	return false
}

// spell is Describe with a word for nil.
func spell(p client.Properties, none string) string {
	p = maps.Clone(p)
	for name, value := range p {
		if value == nil {
			p[name] = none
		}
	}
	return Describe(p)
}

// giveProperties sets the properties of the backup that an empty bucket lacks. It resets none, and with Keep it changes none that
// somebody has set. refusal is why the cluster does not take one of them. After err, a later run may succeed.
func (r *restorer) giveProperties(ctx context.Context, t *target) (refusal, err error) {
	change := differing(t.want, t.have)
	if r.Existing == Keep && len(change) > 0 {
		defaults, err := r.client.Bucket(rand.Text()).Properties(ctx) // no such bucket exists
		if err != nil {
			defaults = maps.Clone(t.have)
			maps.Copy(defaults, fixedDefaults)
		}
		for name := range differing(t.have, defaults) {
			delete(change, name)
		}
	}
	if down := r.down(); len(down) > 0 && change["n"] != nil { // a bucket can get its n later, and r and w depend on n
		refusal = fmt.Errorf("a change of n needs every member; start %s", strings.Join(down, ", "))
		maps.DeleteFunc(change, func(name string, _ any) bool { return name == "n" || name == "r" || name == "w" })
	}
	t.postponeQuota(change)
	t.Set = client.Properties{}
	if err := r.set(ctx, t, change); err == nil || !lasting(err) {
		return refusal, err
	}
	for _, name := range slices.Sorted(maps.Keys(change)) {
		if err := r.set(ctx, t, client.Properties{name: change[name]}); lasting(err) {
			refusal = err
		} else if err != nil {
			return nil, err
		}
	}
	return refusal, nil
}

// set sets properties of a bucket. A dry run foresees only the refusals that the list of members explains.
func (r *restorer) set(ctx context.Context, t *target, change client.Properties) (err error) {
	n, _ := change["n"].(float64)
	switch down := r.down(); {
	case r.lacksMembersFor(int(n)): // a node would answer as it does while a member is down
		err = errFewMembers
	case !r.DryRun:
		err = SetProperties(ctx, r.client, r.client.Bucket(t.Name), change)
	case len(down) > 0 && change["consistency"] != nil:
		err = fmt.Errorf("that needs every member; start %s", strings.Join(down, ", "))
	}
	if err != nil {
		return fmt.Errorf("setting %s: %w", Describe(change), err)
	}
	maps.Copy(t.Set, change)
	maps.Copy(t.have, change)
	return nil
}

var errFewMembers = errors.New("the cluster has too few members")

// lacksMembersFor reports whether a region has fewer than n members.
func (r *restorer) lacksMembersFor(n int) bool {
	inRegion := map[string]int{}
	for _, m := range r.members {
		inRegion[m.Region]++
	}
	return len(inRegion) > 0 && slices.Min(slices.Collect(maps.Values(inRegion))) < n
}

// lasting reports whether a request was refused for a reason that stays when all members are up.
func lasting(err error) bool {
	p, ok := errors.AsType[*client.Problem](err)
	if !ok {
		return errors.Is(err, errFewMembers)
	}
	return p.Status == http.StatusBadRequest || p.Status == http.StatusForbidden ||
		p.Status == http.StatusConflict && !strings.HasSuffix(p.Type, ":membership")
}

// down returns the names of the members that were down when the restore last asked.
func (r *restorer) down() (names []string) {
	for _, m := range r.members {
		if !m.Alive {
			names = append(names, m.Name)
		}
	}
	return names
}

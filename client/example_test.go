package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dunlindb/dunlin/client"
)

func Example() {
	ctx := context.Background()
	c, err := client.New(nodes, client.Options{}) // such as http://127.0.0.1:8001
	if err != nil {
		log.Fatal(err)
	}
	notes := c.Bucket("notes")
	if _, err := notes.Put(ctx, "monday", []byte("buy apples"), client.Write{ContentType: "text/plain", TTL: 24 * time.Hour}); err != nil {
		log.Fatal(err)
	}
	o, err := notes.Get(ctx, "monday", client.Read{})
	if err != nil {
		log.Fatal(err)
	}
	value, err := o.Value() // ErrSiblings when several writes did not know of each other
	fmt.Println(string(value), err)

	_, err = notes.Get(ctx, "tuesday", client.Read{})
	fmt.Println(errors.Is(err, client.ErrNotFound))
	// Output:
	// buy apples <nil>
	// true
}

// A cart is a set, to which two clients add at the same time.
func ExampleBucket_Update() {
	ctx := context.Background()
	c, err := client.New(nodes, client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	carts := c.Bucket("carts")
	for _, value := range []string{"apple", "apple pear"} { // neither has read the other
		if _, err := carts.Put(ctx, "alice", []byte(value), client.Write{}); err != nil {
			log.Fatal(err)
		}
	}
	addPlum := func(values []client.Sibling) ([]byte, error) {
		all := map[string]bool{"plum": true}
		for _, v := range values {
			for fruit := range strings.FieldsSeq(string(v.Value)) {
				all[fruit] = true
			}
		}
		return []byte(strings.Join(slices.Sorted(maps.Keys(all)), " ")), nil
	}
	if _, err := carts.Update(ctx, "alice", addPlum, client.Write{KeepTTL: true}); err != nil {
		log.Fatal(err)
	}
	o, err := carts.Get(ctx, "alice", client.Read{})
	if err != nil {
		log.Fatal(err)
	}
	value, err := o.Value()
	fmt.Println(string(value), err)
	// Output: apple pear plum <nil>
}

func ExampleBucket_All() {
	ctx := context.Background()
	c, err := client.New(nodes, client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	events := c.Bucket("events")
	for _, line := range []string{"first", "second", "third"} {
		if _, err := events.Create(ctx, []byte(line), client.Write{}); err != nil { // keys in the order of time
			log.Fatal(err)
		}
	}
	for e, err := range events.All(ctx, client.List{Values: true}) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(string(e.Value))
	}
	// Output:
	// first
	// second
	// third
}

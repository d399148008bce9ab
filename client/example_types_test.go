package client_test

import (
	"context"
	"fmt"
	"log"

	"github.com/dunlindb/dunlin/client"
)

func ExampleBucket_Add() {
	ctx := context.Background()
	c, err := client.New(nodes, client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	views := c.Bucket("views")
	if _, err := views.SetProperties(ctx, client.Properties{"type": client.TypeCounter}); err != nil {
		log.Fatal(err)
	}
	for range 2 { // the same request twice
		n, _, err := views.Add(ctx, "home", 5, client.Write{IdempotencyKey: "visit-17"})
		fmt.Println(n, err)
	}
	if _, err := c.Batch(ctx, []client.Op{client.AddOp("views", "home", -2), client.AddOp("views", "about", 1)}, client.Batch{}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(views.Count(ctx, "home", client.Read{}))
	// Output:
	// 5 <nil>
	// 5 <nil>
	// 3 <nil>
}

func ExampleBucket_ChangeSet() {
	ctx := context.Background()
	c, err := client.New(nodes, client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	tags := c.Bucket("tags")
	if _, err := tags.SetProperties(ctx, client.Properties{"type": client.TypeSet}); err != nil {
		log.Fatal(err)
	}
	if _, err := tags.ChangeSet(ctx, "shoe", client.SetChange{Add: []string{"red", "old"}}, client.Write{}); err != nil {
		log.Fatal(err)
	}
	change := client.SetChange{Add: []string{"blue"}, Remove: []string{"old"}}
	if _, err := c.Batch(ctx, []client.Op{client.ChangeSetOp("tags", "shoe", change)}, client.Batch{}); err != nil {
		log.Fatal(err)
	}
	fmt.Println(tags.Elements(ctx, "shoe", client.Read{}))
	// Output: [blue red] <nil>
}

func ExampleBucket_Patch() {
	ctx := context.Background()
	c, err := client.New(nodes, client.Options{})
	if err != nil {
		log.Fatal(err)
	}
	baskets := c.Bucket("baskets")
	if _, err := baskets.SetProperties(ctx, client.Properties{"type": client.TypeDocument}); err != nil {
		log.Fatal(err)
	}
	if _, err := baskets.Patch(ctx, "ann", map[string]int{"milk": 1, "tea": 2}, client.Write{}); err != nil {
		log.Fatal(err)
	}
	patch := map[string]any{"milk": nil, "eggs": 6} // nil removes
	if _, err := c.Batch(ctx, []client.Op{client.PatchOp("baskets", "ann", patch)}, client.Batch{}); err != nil {
		log.Fatal(err)
	}
	var basket map[string]int
	err = baskets.GetJSON(ctx, "ann", &basket, client.Read{})
	fmt.Println(basket, err)
	// Output: map[eggs:6 tea:2] <nil>
}

// This program is compiled together with a generated client. Its arguments are the URL of a node and a token.
package main

import (
	"context"
	"fmt"
	"log"
	"net/http"
	"os"
	"strings"
)

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func header(name, value string) RequestEditorFn {
	return func(_ context.Context, r *http.Request) error {
		r.Header.Set(name, value)
		return nil
	}
}

func main() {
	ctx := context.Background()
	c := must(NewClientWithResponses(os.Args[1], WithRequestEditorFn(header("Authorization", "Bearer "+os.Args[2]))))
	put := func(key, value string, params PutKeyParams) *PutKeyResponse {
		return must(c.PutKeyWithBodyWithResponse(ctx, "carts", key, &params, "text/plain", strings.NewReader(value)))
	}
	for _, key := range []string{"alice", "a/b c", "../é?#%+;"} {
		absent := must(c.GetKeyWithResponse(ctx, "carts", key, nil))
		put(key, "plum", PutKeyParams{W: new("all")})
		object := must(c.GetKeyWithResponse(ctx, "carts", key, nil, header("Accept", "application/vnd.dunlin.object+json"))).ApplicationvndDunlinObjectJSON200
		put(key, "pear", PutKeyParams{DunlinContext: &object.Context})
		plain := must(c.GetKeyWithResponse(ctx, "carts", key, &GetKeyParams{R: new("1")}))
		fmt.Printf("%q: %d, then %q, then %q\n", key, absent.ApplicationproblemJSON404.Status, object.Values[0].Value, plain.Body)
	}

	var keys []string
	for _, listed := range must(c.ListKeysWithResponse(ctx, "carts", nil)).JSON200.Keys {
		keys = append(keys, must(listed.AsKeyName()))
	}
	fmt.Printf("keys: %q\n", keys)

	put("alice", "fig", PutKeyParams{})
	fmt.Println("siblings:", len(must(c.GetKeyWithResponse(ctx, "carts", "alice", nil, header("Accept", "application/json"))).JSON300.Siblings))

	must(c.PutKeyWithBodyWithResponse(ctx, "lists", "k", nil, "application/json", strings.NewReader("[1, 2]")))
	fmt.Printf("JSON: %s\n", must(c.GetKeyWithResponse(ctx, "lists", "k", nil)).Body)

	must(c.UpdateBucketWithResponse(ctx, "likes", nil, BucketChange{Type: new("counter")}))
	fmt.Printf("counter: %s\n", must(c.ChangeKeyWithBodyWithResponse(ctx, "likes", "post", &ChangeKeyParams{Add: new(int64(5))}, "", nil)).Body)

	problem := put("alice", "fig", PutKeyParams{W: new("9")}).ApplicationproblemJSONDefault
	fmt.Println("error:", problem.Status, *problem.Parameter)
	fmt.Println("members:", must(c.ListMembersWithResponse(ctx)).JSON200.Members[0].Name)
}

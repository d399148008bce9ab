package access

import "testing"

func TestMay(t *testing.T) {
	shop := Caller{User: "shop", grants: []Grant{{"orders", Write}, {"cart-*", Read}}}
	ada := Caller{User: "ada", grants: []Grant{{"*", Admin}}}
	for _, x := range []struct {
		caller Caller
		right  Right
		bucket string
		want   bool
	}{
		{shop, Write, "orders", true},
		{shop, Read, "orders", true},
		{shop, Admin, "orders", false},
		{shop, Read, "orders2", false},
		{shop, Read, "order", false},
		{shop, Read, "cart-7", true},
		{shop, Read, "cart-", true},
		{shop, Read, "cart", false},
		{shop, Write, "cart-7", false},
		{shop, Read, "*", false},
		{shop, None, "*", true},
		{ada, Admin, "*", true},
		{ada, Admin, "orders", true},
		{Caller{Operator: true}, Admin, "*", true},
		{Caller{}, Read, "orders", false},
		{Caller{}, None, "*", false},
	} {
		if got := x.caller.May(x.right, x.bucket); got != x.want {
			t.Errorf("%+v may %s %s: %v", x.caller, x.right, x.bucket, got)
		}
	}
	// "cart-*" as a bucket is no name; a grant of it must not stand for the cluster.
	if (Caller{grants: []Grant{{"cart-*", Admin}}}).May(Admin, "*") {
		t.Error("a grant of some buckets covers the cluster")
	}
}

// Package admin has the HTTP handlers for operators: bucket properties, users, members and their changes, hints, repairs, the
// overview of the cluster, and predictions of staleness. It also answers the calls by which nodes collect these from each other.
//
// Package api routes requests here after it has checked the route's right and the names of the parameters. This package must not
// know keys, values or credentials: it asks Deps.Judge about further rights.
//
// Goroutines: one for each member that a request asks, which the handler waits for; and at most one that makes a forecast, which ends
// after overviewTimeout.
package admin

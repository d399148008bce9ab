// Package clients runs one set of scenarios against the clients for Go, JavaScript and Python. It has only tests. DESIGN.md
// describes the protocol between the tests and each client's driver.
package clients

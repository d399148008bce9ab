// Package apitest has what the tests of api and its parts share: connections in memory, certificates, and a fake cluster. Only tests
// import it.
package apitest

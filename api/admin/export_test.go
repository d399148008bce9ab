package admin

// Names for the tests, which go through the routes of package api and so cannot be in this package.
type (
	PropertiesJSON = propertiesJSON
	OverviewJSON   = overviewJSON
	HoldersJSON    = holdersJSON
	Measured       = measured
)

const (
	LeastWrites   = leastWrites
	MaxProperties = maxProperties
)

var BucketFailure = (*API).bucketFailure

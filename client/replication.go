package client

// Replication says whether all data is on all its replicas.
type Replication struct {
	// UnderReplicated counts the partitions with a replica that is down or may lack writes. It is nil if none was found, but the
	// Older members might know of some.
	UnderReplicated *int               `json:"underreplicated_partitions"`
	Partitions      int                `json:"partitions"`       // all of the cluster
	Causes          []ReplicationCause `json:"causes,omitempty"` // their partitions add up to UnderReplicated
	Older           []string           `json:"older,omitempty"`  // members whose programs do not report
}

// ReplicationCause says why some partitions are under-replicated.
type ReplicationCause struct {
	// Reason is silent, not_ready, disk_full, copying, filling, damaged, hints, uncompared or few_members. Later releases may add others.
	Reason     string   `json:"reason"`
	Nodes      []string `json:"nodes"` // the members that are silent, or that report the reason
	Partitions int      `json:"partitions"`
}

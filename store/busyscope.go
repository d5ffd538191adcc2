package store

// BusyScope is a scope that has used new keys on the leased path.
type BusyScope struct {
	// Consumer is the consumer's name. Scope is the scope as stored; see [RecordClaim].KeptKey.
	Consumer, Scope string
	// Keys counts the scope's new keys in its latest active minute within the last hour.
	Keys int
}

package operations

// ForeignToken is the key of a context's value. If it is set, the call carries a token whose account is unknown.
type ForeignToken struct{}

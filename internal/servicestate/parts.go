package servicestate

// Parts has the names that are part of keys, and sign no contract of their own.
type Parts struct {
	// Started are the endpoints, webhooks and jobs that have been in a service. Each has its kind, which is the Front of its settings.
	Started map[string]string `json:"started_parts,omitempty"`
	// Performers are those of the leased actions of sagas.
	Performers []Performer `json:"performers,omitempty"`
}

// Performer is the consumer that performs one action of one version of a saga.
type Performer struct {
	Saga    string `json:"saga"`
	Version int    `json:"version"`
	// Action is "step" or "compensation", followed by the name of the step.
	Action string `json:"action"`
	Name   string `json:"name"`
}

// PartsRecord is the record of [Parts].
const PartsRecord Record[Parts] = NameParts

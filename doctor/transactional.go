package doctor

// enoughUnits is the number of runs needed to judge a handler.
const enoughUnits = 20

func transactionalChecks() []check {
	return []check{{
		Finding{
			Rule: "writes-elsewhere", Severity: Wrong,
			Means:  "A handler writes outside its claim's transaction: through the pool, or to another database",
			Hurts:  "A crash between the two commits either repeats the write or loses it",
			Remedy: "Write through the handler's tx or postgres.TxFrom (or SQLTxFrom), on MongoDB with the handler's context and no session of its own, and keep the store in the same database as the business tables. For outside effects, use a leased consumer",
		},
		func(f Facts, find finder) {
			for _, one := range f.current() {
				switch link := one.Link; {
				case one.Settings.Path != "transactional" || one.Consumer.Shadow:
				case link.Units >= enoughUnits && link.Unused == link.Units:
					find(one.Consumer.Name, "none of %d runs used the claim's transaction", link.Units)
				case link.Outside:
					find(one.Consumer.Name, "its handler writes through a pool")
				}
			}
		},
	}}
}

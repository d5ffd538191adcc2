package layouts_test

import "flag"

var (
	stepFlag   = flag.String("step", "", "the step to take")
	storeFlag  = flag.String("store", "", "the kind of store")
	placeFlag  = flag.String("place", "", "its schema, database, prefix or table")
	bankFlag   = flag.String("bank", "", "the address of the payment provider")
	writerFlag = flag.Int("writer", 0, "the position in RELEASES of the release that writes")
)

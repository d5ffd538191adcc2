//go:build nomongodb

package main

import "fmt"

// openMongoDB refuses. `make demo` builds without MongoDB's driver unless it is asked for.
func openMongoDB(kind, _ string) (database, error) {
	return nil, fmt.Errorf("--store: this program was built with the tag nomongodb; run `make demo STORE=%s`", kind)
}

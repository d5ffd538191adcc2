//go:build nomongodb

package main

import (
	"context"
	"errors"
)

// mongodb refuses. Demo and examples build without MongoDB's driver unless it is asked for.
func (*servers) mongodb(context.Context, bool, bool) error {
	return errors.New("MongoDB: this program was built with the tag nomongodb")
}

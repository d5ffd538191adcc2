//go:build nodynamodb

package main

import (
	"context"
	"errors"
)

// dynamodb refuses. Demo and examples build without the AWS SDK unless it is asked for.
func (*servers) dynamodb(context.Context) error {
	return errors.New("DynamoDB: this program was built with the tag nodynamodb")
}

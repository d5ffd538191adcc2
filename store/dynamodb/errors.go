package dynamodb

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/oncebox/oncebox/store"
)

// Codes of errors; see "Error handling with DynamoDB" in its Developer Guide.
const (
	codeNoTable  = "ResourceNotFoundException"
	codeInvalid  = "ValidationException"
	codeConflict = "TransactionConflictException"
)

var (
	codesThrottled = []string{"ProvisionedThroughputExceededException", "ThrottlingException", "RequestLimitExceeded"}
	codesNoRights  = []string{
		"AccessDeniedException", "UnrecognizedClientException", "ExpiredTokenException", "InvalidSignatureException",
		"MissingAuthenticationTokenException", "IncompleteSignatureException",
	}
)

// The reasons of a cancelled transaction, which has one for each of its items, in their order.
const (
	reasonNone      = "None"
	reasonCondition = "ConditionalCheckFailed"
)

// reasonsToResend pass by themselves. The SDK does not repeat a cancelled transaction, not even one that was throttled.
var reasonsToResend = []string{"TransactionConflict", "ThrottlingError", "ProvisionedThroughputExceeded"}

func codeOf(err error) string {
	if refusal, is := errors.AsType[smithy.APIError](err); is {
		return refusal.ErrorCode()
	}
	return ""
}

// isDown reports whether DynamoDB, the way to it or the rights for it have caused err. A missing table and a wrong request are
// a handler's own faults, and so is its timeout.
func isDown(err error) bool {
	operation, is := errors.AsType[*smithy.OperationError](err)
	if !is || operation.ServiceID != sdk.ServiceID || errors.Is(err, context.Canceled) {
		return false
	}
	if _, unsent := errors.AsType[*smithyhttp.RequestSendError](err); unsent {
		return true
	}
	_, exhausted := errors.AsType[*retry.MaxAttemptsError](err)
	_, rationed := errors.AsType[ratelimit.QuotaExceededError](err)
	response, answered := errors.AsType[*smithyhttp.ResponseError](err)
	return exhausted || rationed || answered && response.HTTPStatusCode() >= 500 ||
		slices.Contains(codesThrottled, codeOf(err)) || slices.Contains(codesNoRights, codeOf(err))
}

// unavailable marks an error of the store's own requests, which is never a message's fault.
func (t *table) unavailable(err error) error {
	switch code := codeOf(err); {
	case err == nil, errors.Is(err, store.ErrUnavailable):
		return err
	case code == codeNoTable:
		return fmt.Errorf("%w: %w", store.ErrUnavailable, t.missing())
	case slices.Contains(codesNoRights, code):
		return fmt.Errorf("%w: %w: %w", store.ErrUnavailable, store.ErrNoRights, err)
	}
	return fmt.Errorf("%w: %w", store.ErrUnavailable, err)
}

package sqs

import (
	"errors"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
	"github.com/aws/smithy-go"

	"github.com/oncebox/oncebox/outbox"
)

// codeOf returns the code of SQS's answer, or "" if there was none.
func codeOf(err error) string {
	if answer, is := errors.AsType[smithy.APIError](err); is {
		return answer.ErrorCode()
	}
	return ""
}

// hasCode compares parts, since most errors also have a code from the older protocol, such as
// AWS.SimpleQueueService.NonExistentQueue or KMS.DisabledException.
func hasCode(err error, parts ...string) bool {
	code := strings.ToLower(codeOf(err))
	for _, part := range parts {
		if strings.Contains(code, strings.ToLower(part)) {
			return true
		}
	}
	return false
}

func isMissing(err error) bool   { return hasCode(err, "QueueDoesNotExist", "NonExistentQueue") }
func isThrottled(err error) bool { return hasCode(err, "Throttl") }

// isInvalid reports whether SQS has refused what a request contains.
func isInvalid(err error) bool {
	return hasCode(err, "InvalidParameter", "InvalidMessageContents", "InvalidAttribute", "MissingParameter", "TooLong", "Validation")
}

// errorOf leaves out SQS's text, which may quote the entry.
func errorOf(entry types.BatchResultErrorEntry) error {
	fault := smithy.FaultServer
	if entry.SenderFault {
		fault = smithy.FaultClient
	}
	return entryError{&smithy.GenericAPIError{Code: aws.ToString(entry.Code), Message: "SQS has refused an entry of a batch", Fault: fault}}
}

// entryError is the failure of one entry, in a request that has succeeded.
type entryError struct{ *smithy.GenericAPIError }

var errUnanswered = errors.New("the answer of SQS leaves out an entry of a batch")

// resultsOf returns an error or nil for each entry of a request. Their IDs are their indexes.
func resultsOf[S any](entries int, succeeded []S, idOf func(S) *string, failed []types.BatchResultErrorEntry) []error {
	byID := make(map[string]error, entries)
	for _, one := range succeeded {
		byID[aws.ToString(idOf(one))] = nil
	}
	for _, one := range failed {
		byID[aws.ToString(one.Id)] = errorOf(one)
	}
	results := make([]error, entries)
	for i := range results {
		var answered bool
		if results[i], answered = byID[*entryID(i)]; !answered {
			results[i] = errUnanswered
		}
	}
	return results
}

func entryID(index int) *string { return new(fmt.Sprint(index)) }

// isFinal reports whether the same entry would fail again.
func isFinal(err error) bool {
	entry, is := errors.AsType[entryError](err)
	return is && entry.Fault == smithy.FaultClient && !isThrottled(err)
}

// unquoted leaves out the text of an answer, which may quote the request, unless it names a right or a key of KMS.
func unquoted(err error) error {
	if code := codeOf(err); code != "" && !hasCode(err, "AccessDenied", "Kms") {
		return fmt.Errorf("SQS answers %s", code)
	}
	return err
}

// verdictOn tells a relay whose fault a failure is. What is unknown is no message's.
func verdictOn(err error) error {
	switch _, alone := errors.AsType[entryError](err); {
	case err == nil:
		return nil
	case isThrottled(err):
	case isMissing(err), errors.Is(err, errTopic), errors.Is(err, errRegion), hasCode(err, "AccessDenied", "Kms", "InvalidAddress", "QueueDeletedRecently", "UnsupportedOperation"):
		return fmt.Errorf("%w: %w", outbox.ErrTopicOutage, unquoted(err))
	case isInvalid(err), isFinal(err):
		return fmt.Errorf("SQS refuses the message: %s", codeOf(err))
	case alone: // as an outage of the broker, one such message would hold up all queues
		return fmt.Errorf("%w: %w", outbox.ErrTopicOutage, unquoted(err))
	}
	return fmt.Errorf("%w: %w", outbox.ErrOutage, unquoted(err))
}

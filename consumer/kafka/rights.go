package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// groupTimeout bounds the check of the group permission. Joining the group checks it again.
const groupTimeout = 3 * time.Second

// isForbidden reports whether err means that the worker's user lacks a permission.
func isForbidden(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.GroupAuthorizationFailed)
}

// lacking adds the name of the missing permission to an authorization error.
func lacking(err error) error {
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("the worker's user lacks READ on the topic: %w", err)
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return fmt.Errorf("the worker's user lacks READ on the group: %w", err)
	}
	return err
}

// mayRead returns an error if the operations granted on a topic exclude READ. The topic has just been described, so
// a list without DESCRIBE means that the broker does not report permissions.
func mayRead(granted []kadm.ACLOperation) error {
	if slices.Contains(granted, kadm.OpDescribe) && !slices.Contains(granted, kadm.OpRead) {
		return kerr.TopicAuthorizationFailed
	}
	return nil
}

// mayJoin checks READ on the group with a dummy heartbeat: the coordinator checks permissions before membership.
func mayJoin(ctx context.Context, client *kgo.Client, group string) error {
	ctx, cancel := context.WithTimeout(ctx, groupTimeout)
	defer cancel()
	request := kmsg.NewPtrHeartbeatRequest()
	request.Group, request.Generation, request.MemberID = group, -1, "oncebox asks for its rights"
	answer, err := request.RequestWith(ctx, client)
	if err == nil {
		err = kerr.ErrorForCode(answer.ErrorCode)
	}
	if isForbidden(err) {
		return fmt.Errorf("group %s: %w", group, err)
	}
	return nil
}

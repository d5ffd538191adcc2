package kafka

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// sessionTimeout lets other processes have the partitions of a killed one after about 15 s: they hear of it with their next heartbeat.
const sessionTimeout = 12 * time.Second

// sessionTimeoutFor returns that of a service, or zero for the subscriber's default. A static member keeps the default, within which it
// restarts without a rebalance.
//
// The broker's lower limit can be read only with a right to the cluster. But it checks the timeout of a request to join before it looks at
// the protocols or for the member, so a member that it does not know finds out, and changes nothing.
func (c *connection) sessionTimeoutFor(ctx context.Context, group string) time.Duration {
	options := append(slices.Clone(c.config.Subscriber.Options), kgo.SeedBrokers(c.config.Subscriber.Brokers...))
	lazy, err := kgo.NewClient(options...) // only a client shows what its options have set
	if err != nil {
		return 0
	}
	defer lazy.Close()
	if name, _ := lazy.OptValue(kgo.InstanceID).(string); name != "" {
		return 0
	}
	request := kmsg.NewPtrJoinGroupRequest()
	request.Group, request.MemberID, request.ProtocolType = group, "oncebox-asks-for-the-session-timeout", "consumer"
	request.SessionTimeoutMillis = int32(sessionTimeout / time.Millisecond)
	request.RebalanceTimeoutMillis, request.Protocols = request.SessionTimeoutMillis, []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
	err = despiteElections(ctx, func() error {
		answer, err := request.RequestWith(ctx, c.client)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(answer.ErrorCode)
	})
	if errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.InconsistentGroupProtocol) {
		return sessionTimeout
	}
	return 0
}

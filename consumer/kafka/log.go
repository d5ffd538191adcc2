package kafka

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/consumer/internal/subscription"
)

// clientLog forwards the client's log. Errors, such as a refused commit, are reported; warnings go to debug level.
type clientLog struct{ to *subscription.Log }

// Level implements kgo.Logger.
func (clientLog) Level() kgo.LogLevel { return kgo.LogLevelWarn }

// Log implements kgo.Logger. pairs alternates names and values.
func (l clientLog) Log(level kgo.LogLevel, text string, pairs ...any) {
	fields := make(watermill.LogFields, len(pairs)/2)
	cause := errors.New(text)
	for i := 1; i < len(pairs); i += 2 {
		if err, is := pairs[i].(error); is && level == kgo.LogLevelError {
			cause = err
		} else if name := fmt.Sprint(pairs[i-1]); name != "topic" && name != "group" { // each line has these
			fields[name] = pairs[i]
		}
	}
	if level == kgo.LogLevelError {
		fault(l.to, "Kafka client: "+text, cause, fields)
		return
	}
	l.to.Debug("Kafka client: "+text, fields)
}

// isOutvoted reports whether the group has gone on without this member. That needs nobody: it joins again, and says what it has lost.
func isOutvoted(err error) bool {
	return slices.ContainsFunc([]error{
		kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.FencedMemberEpoch, kerr.StaleMemberEpoch,
	}, func(one error) bool { return errors.Is(err, one) })
}

// fault logs an error that the client may report too. It skips network errors, which are part of an outage, and those of a rebalance.
func fault(to *subscription.Log, text string, err error, fields watermill.LogFields) {
	if _, away := errors.AsType[net.Error](err); away || isOutvoted(err) {
		return
	}
	kind := err.Error()
	if said, is := errors.AsType[*kerr.Error](err); is {
		kind = said.Message
	}
	to.Fault(kind, text, lacking(err), fields)
}

// reach tracks whether the brokers are reachable. One responding broker is enough.
type reach struct{ to *subscription.Log }

var (
	_ kgo.HookBrokerConnect = reach{}
	_ kgo.HookBrokerRead    = reach{}
)

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (r reach) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		r.to.Broker(err)
	}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (r reach) OnBrokerRead(_ kgo.BrokerMetadata, _ int16, _ int, _, _ time.Duration, err error) {
	if err == nil {
		r.to.Broker(nil)
	}
}

package shards

import (
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/message"
)

// Split returns a handler that forwards each message from a shared topic to the topic that topicOf returns. Use it
// for producers that can't choose an island's topic. It uses no database, so no database outage stops it.
//
// A message is acked once the publisher confirms it, and is otherwise redelivered. A message forwarded
// twice keeps its ID, metadata and payload, so the island's consumer deduplicates it. Publishers that don't
// wait for their broker lose messages.
//
// An error from topicOf nacks the message, which blocks those behind it. For unroutable messages, return a
// topic that an operator monitors instead. Returning the source topic is an error.
func Split(to message.Publisher, topicOf func(*message.Message) (string, error)) message.NoPublishHandlerFunc {
	return func(msg *message.Message) error {
		topic, err := topicOf(msg)
		switch {
		case err != nil:
			return fmt.Errorf("split: find the topic: %w", err)
		case topic == "":
			return errors.New("split: the topic is empty")
		case topic == message.SubscribeTopicFromCtx(msg.Context()):
			return fmt.Errorf("split: the message would go back to %s", topic)
		}
		if err := to.Publish(topic, msg.CopyWithContext()); err != nil {
			return fmt.Errorf("split: send to %s: %w", topic, err)
		}
		return nil
	}
}

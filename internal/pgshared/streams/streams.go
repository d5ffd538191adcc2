// Package streams has what the subscriber, the broker and the store know alike of watermill-sql's streams. In its SQL,
// {messages}, {offsets} and {reading} stand for the tables of a stream.
package streams

import "hash/fnv"

// Published is the key of a context value: a *bell.Bell that rings when the topic of a subscription has new messages.
type Published struct{}

// Mark is the comment, in SQL, on a table that has Watermill's name for its topic. If it has no table of offsets, it has no group.
const Mark = `'topic of oncebox'`

// Number returns the number that stands for a text in locks, and in the table oncebox_reading.
func Number(text string) int64 {
	sum := fnv.New64a()
	_, _ = sum.Write([]byte(text))
	return int64(sum.Sum64())
}

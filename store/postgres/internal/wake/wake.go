// Package wake tells relays in other processes that messages were committed, by NOTIFY and LISTEN.
//
//	COMMIT ─► Sender.Ring ─► timer ─► NOTIFY on a spare connection ─► Listen ─► the relay polls
//
// A wake-up is a hint without content. Any may be lost, which costs a relay's polling interval and no message.
//
// Invariant: NOTIFY is alone in its transaction. It holds a lock of the whole cluster until COMMIT has ended, so
// transactions with writes would wait for the disk one after another. This one writes nothing to wait for.
//
// A listener holds a shared advisory lock, by which senders see whether a relay listens. Neither needs a privilege.
package wake

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
)

// address is where the senders and listeners of one schema meet. Both parts are local to the database.
type address struct {
	channel string
	lock    int64
}

// addressOf uses a digest, since a channel's name has no more room than a schema's.
//
// Invariant: processes of different releases must agree on it.
func addressOf(schema string) address {
	sum := sha256.Sum256([]byte("oncebox wake 1\x00" + schema))
	return address{channel: "oncebox_" + hex.EncodeToString(sum[:12]), lock: int64(binary.BigEndian.Uint64(sum[12:]))}
}

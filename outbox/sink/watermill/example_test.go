package watermill_test

import (
	"errors"
	"fmt"

	"github.com/ThreeDotsLabs/watermill/pubsub/gochannel"

	sink "github.com/oncebox/oncebox/outbox/sink/watermill"
)

// New refuses a publisher that is known to lose messages. Pass the sink to outbox.NewRelay, whose example runs one.
func ExampleNew() {
	lossy := gochannel.NewGoChannel(gochannel.Config{}, nil)
	_, err := sink.New(lossy, sink.Config{})
	fmt.Println("refused:", errors.Is(err, sink.ErrUnconfirmed))

	persistent := gochannel.NewGoChannel(gochannel.Config{Persistent: true}, nil)
	_, err = sink.New(persistent, sink.Config{})
	fmt.Println("accepted:", err == nil)
	// Output:
	// refused: true
	// accepted: true
}

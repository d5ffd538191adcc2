package consumer_test

import (
	"io"
	"testing"

	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/dedup"
)

func TestLeased_AFunctionDoesNotAckTheKeyOfItsNamesake(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		paying := at.process(nil)
		for _, topic := range []string{"card", "bank"} {
			require.True(t, at.route("pay", topic, paying.Middleware(at.pay))("1"))
		}
		at.ended(1, 1)
	})
}

func TestLeased_AFunctionDoesNotRepeatTheUnknownOutcomeOfItsNamesake(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		at.repeating()
		paying := at.process(nil)
		require.False(t, at.route("pay", "card", paying.Middleware(func(*message.Message) ([]*message.Message, error) { return nil, io.EOF }))("1"))
		require.True(t, at.route("pay", "bank", paying.Middleware(at.pay))("1"))
		at.parked()
	})
}

func TestLeased_AFunctionAcksItsOwnDuplicatesBesideANamesake(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		for range 2 { // processes
			paying := at.process(nil)
			card, bank := at.route("pay", "card", paying.Middleware(at.pay)), at.route("pay", "bank", paying.Middleware(at.pay))
			for range 2 {
				require.True(t, card("1"))
				require.True(t, bank("2"))
			}
		}
		at.ended(2, 0)
		require.Positive(t, at.logged("several functions under one handler name"))
	})
}

func TestLeased_AFunctionRepeatsItsOwnUnknownOutcomeBesideANamesake(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		at.repeating()
		paying, failure := at.process(nil), io.EOF
		charge := paying.Middleware(func(msg *message.Message) (_ []*message.Message, err error) {
			if err, failure = failure, nil; err != nil {
				return nil, err
			}
			return at.pay(msg)
		})
		refund := paying.Middleware(at.pay)
		offer := at.route("pay", "orders", func(msg *message.Message) ([]*message.Message, error) {
			if msg.Metadata.Get("order_id") == "1" {
				return charge(msg)
			}
			return refund(msg)
		})
		require.False(t, offer("1"))
		require.True(t, offer("2"))
		require.True(t, offer("1"))
		at.ended(2, 0)
		require.Positive(t, at.logged("several functions under one handler name"))
	})
}

func TestLeased_NamesakesOfOneGoNameAndTopicAreNotToldApart(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		paying := at.process(nil)
		var both []message.HandlerFunc
		for range 2 {
			both = append(both, paying.Middleware(at.pay))
		}
		require.True(t, at.route("pay", "orders", func(msg *message.Message) ([]*message.Message, error) {
			if _, err := both[0](msg); err != nil {
				return nil, err
			}
			return both[1](msg)
		})("1"))
		at.ended(1, 1)
	})
}

func TestLeased_ATakeoverKeepsTheAttempts(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		at.fails("card", dedup.NoEffect(io.EOF))
		at.fails("bank", dedup.NoEffect(io.EOF))
		at.fails("card", dedup.Permanent(io.EOF))
		require.Equal(t, 3, at.letter().Attempts)
	})
}

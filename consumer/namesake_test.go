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

func TestLeased_ATakeoverKeepsTheAttempts(t *testing.T) {
	tills(t, func(t *testing.T, at *till) {
		at.fails("card", dedup.NoEffect(io.EOF))
		at.fails("bank", dedup.NoEffect(io.EOF))
		at.fails("card", dedup.Permanent(io.EOF))
		require.Equal(t, 3, at.letter().Attempts)
	})
}

package amqp_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/oncebox/oncebox/consumer/amqp"
	"github.com/oncebox/oncebox/internal/testing/extent"
)

// server awaits answers as RabbitMQ does: a tag that it does not await is an error that closes the channel,
// and an ack of multiple messages is for all that it awaits up to that tag.
type server struct {
	t        *testing.T
	awaits   map[uint64]bool
	acked    []uint64
	requeued []uint64
	frames   int
}

func (s *server) Ack(tag uint64, multiple bool) error {
	require.True(s.t, s.awaits[tag], "unknown delivery tag %d", tag)
	s.frames++
	for one := range s.awaits {
		if one == tag || multiple && one < tag {
			delete(s.awaits, one)
			s.acked = append(s.acked, one)
		}
	}
	return nil
}

func (s *server) Nack(tag uint64, multiple, requeue bool) error {
	require.True(s.t, s.awaits[tag], "unknown delivery tag %d", tag)
	require.True(s.t, requeue && !multiple)
	s.frames++
	delete(s.awaits, tag)
	s.requeued = append(s.requeued, tag)
	return nil
}

func (s *server) Reject(uint64, bool) error {
	require.Fail(s.t, "a reject counts against the delivery limit")
	return nil
}

func TestAnswers_OneAckDoesForAllThatAreDoneFromTheOldestOn(t *testing.T) {
	t.Parallel()
	to := &server{t: t, awaits: make(map[uint64]bool)}
	var channel amqp.Channel
	receive := func(count int) {
		for range count {
			to.awaits[uint64(len(to.awaits)+len(to.acked)+len(to.requeued)+1)] = true
			channel.Receive(to)
		}
	}
	ack := func(from, to uint64) {
		for tag := from; tag <= to; tag++ {
			channel.Ack(tag)
		}
		channel.Send()
	}
	receive(300)
	ack(1, 100)
	require.Equal(t, 1, to.frames)
	require.Len(t, to.acked, 100)
	ack(201, 300) // another slot was quicker
	require.Equal(t, 101, to.frames)
	require.Len(t, to.acked, 200)
	ack(101, 149) // 150 stays away for a while
	ack(151, 200)
	require.Equal(t, 152, to.frames)
	require.Equal(t, map[uint64]bool{150: true}, to.awaits)
	channel.Requeue(150)
	receive(100)
	ack(301, 400)
	require.Equal(t, 154, to.frames)
	require.Empty(t, to.awaits)
}

func TestAnswers_EachMessageHasItsOwn(t *testing.T) {
	t.Parallel()
	seed := extent.Seed(t)
	random := rand.New(rand.NewPCG(seed, 0))
	to := &server{t: t, awaits: make(map[uint64]bool)}
	var channel amqp.Channel
	var inWork, done, back []uint64
	for next := uint64(1); next <= 2000 || len(inWork) > 0; {
		if next <= 2000 && random.IntN(2) == 0 {
			to.awaits[next] = true
			channel.Receive(to)
			inWork = append(inWork, next)
			next++
			continue
		}
		if len(inWork) == 0 {
			continue
		}
		i := random.IntN(min(len(inWork), 20))
		tag := inWork[i]
		inWork = append(inWork[:i], inWork[i+1:]...)
		if random.IntN(10) == 0 {
			channel.Requeue(tag)
			back = append(back, tag)
			continue
		}
		channel.Ack(tag)
		done = append(done, tag)
		if random.IntN(5) == 0 {
			channel.Send()
		}
	}
	channel.Send()
	require.ElementsMatch(t, done, to.acked, "seed %d", seed)
	require.ElementsMatch(t, back, to.requeued, "seed %d", seed)
}

// Those of a batch are marked as begun together, and it may be undone.
func TestAnswers_WhatHasWaitedTooLongIsPutBackBeforeItsHandlerGetsIt(t *testing.T) {
	t.Parallel()
	to := &server{t: t, awaits: map[uint64]bool{1: true, 2: true}}
	var channel amqp.Channel
	channel.ReceiveFor(to, time.Hour)
	channel.ReceiveFor(to, -time.Second)
	require.True(t, channel.Begin(1))
	require.False(t, channel.Begin(2))
	require.Equal(t, []uint64{2}, to.requeued)
	require.False(t, channel.Begin(2))
}

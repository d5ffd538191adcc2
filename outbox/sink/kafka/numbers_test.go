package kafka

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/oncebox/oncebox/store"
)

func message(number int64, id string) store.Outgoing {
	return store.Outgoing{Message: store.Message{ID: id}, Number: number}
}

func TestNumbers_AreReadAsTheyWereWritten(t *testing.T) {
	t.Parallel()
	written := make(numbers).with([]store.Outgoing{message(7, "a"), message(1<<40, "b"), message(3, "c")}, true, 5)
	read, epoch, transaction, err := decode(written.encode(1_800_000_000, 77))
	require.NoError(t, err)
	require.EqualValues(t, 1_800_000_000, epoch)
	require.EqualValues(t, 77, transaction)
	require.Len(t, read, 3)
	for _, one := range []store.Outgoing{message(7, "a"), message(1<<40, "b"), message(3, "c")} {
		require.True(t, read.has(one, 1))
	}
	require.False(t, read.has(message(7, "another id"), 1), "a number that was given again")
	require.False(t, read.has(message(8, "a"), 1))
}

func TestNumbers_AreForgottenOnceWhatWasToldIsSaved(t *testing.T) {
	t.Parallel()
	known := make(numbers).with([]store.Outgoing{message(1, "a")}, true, 5).with([]store.Outgoing{message(2, "b"), message(3, "c")}, false, 0)
	require.True(t, known.has(message(2, "b"), 5))
	known.forget(5, false)
	require.Len(t, known, 3, "nothing is saved yet")
	known.forget(6, false)
	require.Len(t, known, 1, "who owns the bucket has not heard of it")
	require.True(t, known.has(message(3, "c"), 6))
	known.forget(7, false)
	require.Empty(t, known)
}

func TestNumbers_OfAFormerOwnerAreForgottenOnceAllThatItLeftIsBehind(t *testing.T) {
	t.Parallel()
	left := make(numbers).with([]store.Outgoing{message(1, "a"), message(2, "b")}, true, 5)
	known, _, _, err := decode(left.encode(1, 1))
	require.NoError(t, err)
	known = known.with([]store.Outgoing{message(3, "c")}, false, 0) // this owner's, and not told yet
	known.forget(1, true)
	require.Len(t, known, 3)
	require.True(t, known.has(message(2, "b"), 1))
	known.forget(1, false)
	require.Len(t, known, 2, "what was told in this round is not saved yet")
	require.False(t, known.has(message(1, "a"), 1))
}

func TestNumbers_WhatIsNoRecordIsRefused(t *testing.T) {
	t.Parallel()
	for _, encoded := range [][]byte{nil, {}, {2}, {version}, {version, 2}, {version, 2, 2, 2}, {version, 2, 2, 2, 0, 0, 0}} {
		_, _, _, err := decode(encoded)
		require.ErrorIs(t, err, errRecord, "%v", encoded)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(make(numbers).with([]store.Outgoing{message(7, "a"), message(9, "b")}, false, 0).encode(1, 2))
	f.Fuzz(func(t *testing.T, encoded []byte) {
		read, epoch, transaction, err := decode(encoded)
		if err != nil {
			return
		}
		again, epoch2, transaction2, err := decode(read.encode(epoch, transaction))
		require.NoError(t, err)
		require.Equal(t, read, again)
		require.Equal(t, []int64{epoch, transaction}, []int64{epoch2, transaction2})
	})
}

func TestPartitioner_AllThatIsRecordedOfABucketIsInOnePartition(t *testing.T) {
	t.Parallel()
	chosen := partitioner{kgo.RoundRobinPartitioner(), "numbers"}
	for _, key := range []string{"origin/13", "origin/13/owner"} {
		require.Equal(t, 13, chosen.ForTopic("numbers").Partition(&kgo.Record{Key: []byte(key), Partition: 13}, 16))
	}
	require.Zero(t, chosen.ForTopic("orders").Partition(&kgo.Record{Partition: 2}, 5), "messages go where the user's partitioner says")
}

func TestConfig_EveryWrongFieldIsNamed(t *testing.T) {
	t.Parallel()
	_, err := New(Config{PublishTimeout: -1, InFlight: -1})
	for _, field := range []string{"Brokers: required", "PublishTimeout", "InFlight"} {
		require.ErrorContains(t, err, field)
	}
}

func TestPortion_CountsKeysValuesAndHeaders(t *testing.T) {
	t.Parallel()
	third := make([]byte, batchBytes/3)
	for name, one := range map[string]kgo.Record{
		"key": {Key: third}, "value": {Value: third},
		"header's name": {Headers: []kgo.RecordHeader{{Key: string(third)}}}, "header's value": {Headers: []kgo.RecordHeader{{Value: third}}},
	} {
		require.Equal(t, 2, portion([]kgo.Record{one, one, one, one}), name)
	}
	require.Equal(t, 1, portion([]kgo.Record{{Value: make([]byte, batchBytes)}, {}}))
}

package sqs

import (
	"testing"
	"time"

	sdk "github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/stretchr/testify/require"
)

func TestQueue_OfAnotherRegionIsRefused(t *testing.T) {
	t.Parallel()
	all := queues{client: sdk.New(sdk.Options{Region: "eu-west-1"})}
	for host, isOwn := range map[string]bool{
		"sqs.eu-west-1.amazonaws.com": true, "SQS.EU-WEST-1.amazonaws.com": true, "eu-west-1.queue.amazonaws.com": true,
		"vpce-0a1b.sqs.eu-west-1.vpce.amazonaws.com": true, "localhost:9324": true, "sqs.internal.example": true,
		"sqs.eu-west-2.amazonaws.com": false, "sqs-fips.us-gov-west-1.amazonaws.com": false, "sqs.cn-north-1.amazonaws.com.cn": false,
		"sqs.us-east-1.api.aws": false, "us-west-2.queue.amazonaws.com": false, "queue.amazonaws.com": false,
		"vpce-0a1b.sqs.us-east-1.vpce.amazonaws.com": false, "sqs.us-east-1.localhost:4566": false,
	} {
		if err := all.check("https://" + host + "/123456789012/orders"); isOwn {
			require.NoError(t, err, host)
		} else {
			require.ErrorIs(t, err, errRegion, host)
		}
	}
}

func TestQueue_HorizonIncludesTheTimeInADeadLetterQueue(t *testing.T) {
	t.Parallel()
	require.Equal(t, time.Hour, (&queue{retention: time.Hour}).horizon())
	require.Equal(t, time.Hour+14*24*time.Hour, (&queue{retention: time.Hour, mostReceives: 1}).horizon())
}

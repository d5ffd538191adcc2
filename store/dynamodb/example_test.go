package dynamodb_test

import (
	"context"
	"log"

	"github.com/aws/aws-sdk-go-v2/aws"
	sdk "github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/dynamodb"
)

func ExampleNew() {
	ctx := context.Background()
	var awsConfig aws.Config // as from config.LoadDefaultConfig
	st, err := dynamodb.New(sdk.NewFromConfig(awsConfig, dynamodb.Guard), dynamodb.Config{})
	if err != nil {
		log.Fatal(err)
	}
	order := map[string]types.AttributeValue{"id": &types.AttributeValueMemberS{Value: "17"}}
	err = st.Transact(ctx, func(ctx context.Context, tx *dynamodb.Tx) error {
		if err := tx.Add(types.TransactWriteItem{Put: &types.Put{TableName: aws.String("orders"), Item: order}}); err != nil {
			return err
		}
		return st.Append(ctx, store.Message{Topic: "orders", Key: "17", Payload: []byte(`{"order_id":"17"}`)})
	})
	if err != nil {
		log.Fatal(err)
	}
}

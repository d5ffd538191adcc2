package main

import (
	"context"
	"encoding/json"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/consumer"
	"github.com/oncebox/oncebox/outbox"
	"github.com/oncebox/oncebox/saga"
	"github.com/oncebox/oncebox/store/postgres"
)

// runInventory runs the inventory service, which has its own database. It sees only the saga's commands, and executes
// each once.
func runInventory(ctx context.Context, s *service) error {
	reserving, err := consumer.New(s.store, consumer.Config{Name: reserve, Key: consumer.KeyFunc(saga.CommandKey)})
	if err != nil {
		return err
	}
	releasing, err := consumer.New(s.store, consumer.Config{Name: release, Key: consumer.KeyFunc(saga.CommandKey)})
	if err != nil {
		return err
	}
	for topic, handler := range map[string]message.HandlerFunc{
		reserve: reserving.Middleware(reserveStock),
		release: releasing.Middleware(saga.Undo(reserving, releaseStock)), // a release may arrive before its reservation
	} {
		sub, err := s.subscribe(topic)
		if err != nil {
			return err
		}
		s.router.AddHandler(topic, s.Name(topic), sub, s.Name(answers), outbox.NewPublisher(s.store), handler)
	}
	return s.run(ctx)
}

const reservation = `
WITH taken AS (UPDATE stock SET pieces = pieces - $3 WHERE item = $2 AND pieces >= $3 RETURNING item)
INSERT INTO reservation (order_id, item, pieces) SELECT $1, item, $3 FROM taken`

// reserveStock takes an order's pieces from the stock. Its answer is committed with that.
func reserveStock(command *message.Message) ([]*message.Message, error) {
	ctx := command.Context()
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return nil, err
	}
	var o order
	if err := json.Unmarshal(command.Payload, &o); err != nil {
		return nil, err
	}
	taken, err := tx.Exec(ctx, reservation, o.ID, o.Item, o.Pieces)
	if err != nil {
		return nil, err
	}
	if taken.RowsAffected() == 0 {
		return []*message.Message{saga.Refused(command, "out of stock")}, nil
	}
	return []*message.Message{saga.Done(command, nil)}, nil
}

const released = `
WITH released AS (DELETE FROM reservation WHERE order_id = $1 RETURNING item, pieces)
UPDATE stock SET pieces = stock.pieces + released.pieces FROM released WHERE stock.item = released.item`

// releaseStock puts an order's pieces back.
func releaseStock(command *message.Message) ([]*message.Message, error) {
	ctx := command.Context()
	tx, err := postgres.TxFrom(ctx)
	if err != nil {
		return nil, err
	}
	_, err = tx.Exec(ctx, released, string(command.Payload))
	return []*message.Message{saga.Done(command, nil)}, err
}

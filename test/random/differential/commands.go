package main

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox"
	"github.com/oncebox/oncebox/dedup"
	"github.com/oncebox/oncebox/internal/sagas/address"
)

const answerTopic = "answers"

// commandForm receives each message as a saga's command. A refusal counts as a failure, as a dead letter does.
var commandForm = form{routes: billing, command: asCommand, refusals: refusals}

// asCommand gives each key an instance of its own.
func asCommand(w *wiring, msg *message.Message) {
	key := msg.Metadata.Get("order_id")
	if w.owners {
		key += " of " + msg.Metadata.Get("owner")
	}
	sum := sha256.Sum256([]byte(key))
	msg.Metadata = address.Address{Instance: dedup.ClaimID(sum[:16]), Began: "0", Step: "bill", Generation: 1}.Onto(msg.Metadata)
}

func addCommand[Tx any](s *service, whole *oncebox.Service[Tx], h handler) {
	oncebox.HandleCommand[any](whole, h.consumer, topic, func(ctx context.Context, _ Tx, _ typedPlaced) (struct{}, error) {
		return struct{}{}, s.handleAndSend(ctx, h.book, oncebox.MessageFrom(ctx))
	}, nil)
}

// refusals also returns an error unless each command has either one answer or a dead letter.
func refusals(ctx context.Context, t *trial) (refused []delivery, err error) {
	if err := t.reveal(ctx, t.bed, answerTopic); err != nil {
		return nil, err
	}
	answers, err := t.bed.list(ctx, `SELECT concat_ws(' ', headers->>'correlation_id', headers->>'`+address.Outcome+`') FROM oncebox.outbox WHERE topic = '`+answerTopic+`'`)
	if err != nil {
		return nil, err
	}
	letters, _, err := t.bed.letters(ctx, false)
	ends := make(map[string]int)
	for _, one := range answers {
		id, outcome, _ := strings.Cut(one, " ")
		if ends[id]++; outcome == address.Refused {
			refused = append(refused, delivery{"billing", id})
		}
	}
	for _, one := range t.arrivals() {
		_, expired := t.expired[one.delivery()]
		switch dead := expired || slices.Contains(letters, one.delivery()); {
		case one.first == nil && dead == (ends[one.order.id()] > 0), ends[one.order.id()] > 1:
			err = fmt.Errorf("%v has %d answers, and a dead letter: %t", one.delivery(), ends[one.order.id()], dead)
		case one.first != nil && slices.Contains(refused, one.first.delivery()): // its first's answer stands for it
			refused = append(refused, one.delivery())
		}
	}
	return refused, err
}

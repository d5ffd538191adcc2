package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// books are the results of scenes. A payment counts as lost or doubled in its account, and again among the events.
type books struct{ messages, lost, doubled, reordered int }

func (b books) String() string {
	return fmt.Sprintf("messages=%d lost=%d doubled=%d reordered=%d", b.messages, b.lost, b.doubled, b.reordered)
}

func (b *books) add(more books) {
	*b = books{b.messages + more.messages, b.lost + more.lost, b.doubled + more.doubled, b.reordered + more.reordered}
}

// count compares how often each payment was seen with once.
func (b *books) count(times map[string]int) {
	for payment := range b.messages {
		seen := times[fmt.Sprint(payment)]
		b.lost, b.doubled = b.lost+max(1-seen, 0), b.doubled+max(seen-1, 0)
	}
}

// audit checks the payments in the accounts, and the balances in the order in which they were published.
func audit(messages int, accounts [][]string, published []balance) books {
	found := books{messages: messages}
	booked, announced, last := make(map[string]int), make(map[string]int), make(map[string]int)
	for _, payments := range accounts {
		for _, payment := range payments {
			booked[payment]++
		}
	}
	for _, one := range published {
		if announced[one.Payment]++; announced[one.Payment] == 1 && one.Count < last[one.Account] {
			found.reordered++
		}
		last[one.Account] = max(last[one.Account], one.Count)
	}
	found.count(booked)
	found.count(announced)
	return found
}

// drain waits until every message is acked and the outbox is empty, and does the books.
func (s *stage) drain() books {
	db := s.store.Database()
	s.until("all messages are acked, and the outbox is empty", func(ctx context.Context) (bool, error) {
		done, total, err := s.broker.Progress(ctx, s.job.Payments)
		if err != nil || done < total {
			time.Sleep(200 * time.Millisecond)
			return false, err
		}
		booked, err := s.booked(ctx)
		for _, name := range []string{"oncebox_outbox", "oncebox_parked"} {
			if left, asked := db.Collection(name).CountDocuments(ctx, bson.M{}); asked != nil || left > 0 {
				return false, asked
			}
		}
		return booked > 0, err
	})
	var accounts []struct{ Payments []string }
	must(got(db.Collection("accounts").Find(s.ctx, bson.M{})).All(s.ctx, &accounts))
	var payments [][]string
	for _, one := range accounts {
		payments = append(payments, one.Payments)
	}
	var published []balance
	for _, payload := range got(s.broker.Read(s.ctx, s.job.Balances)) {
		published = append(published, balance{})
		must(json.Unmarshal(payload, &published[len(published)-1]))
	}
	return audit(s.messages, payments, published)
}

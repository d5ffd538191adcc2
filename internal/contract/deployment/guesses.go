package deployment

import (
	"context"

	"github.com/oncebox/oncebox/internal/servicestate"
)

// guessesOf returns the record with the full name that is guessed for each type of a consumer.
func guessesOf(consumer string) servicestate.Record[map[string]string] {
	return servicestate.Record[map[string]string](servicestate.NameGuessed + consumer)
}

// PinGuess stores the full name that a guess has led to a type of a consumer, unless one is stored already. It returns the stored name.
// The names are a record beside the contract, since v0.7.0 would drop them from that.
func (r *Deployment) PinGuess(ctx context.Context, consumer, typ, fullName string) (pinned string, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	byType, _, err := guessesOf(consumer).Change(ctx, r.Apart, func(byType *map[string]string) error {
		if *byType == nil {
			*byType = make(map[string]string)
		}
		if (*byType)[typ] == "" {
			(*byType)[typ] = fullName
		}
		return nil
	})
	return byType[typ], err
}

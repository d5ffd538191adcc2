package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"regexp"
	"time"

	"github.com/spf13/cobra"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
	"go.mongodb.org/mongo-driver/v2/mongo/readpref"

	"github.com/oncebox/oncebox/cmd/internal/cli"
	"github.com/oncebox/oncebox/cmd/internal/keys"
	"github.com/oncebox/oncebox/cmd/internal/relay"
	"github.com/oncebox/oncebox/internal/seal"
	"github.com/oncebox/oncebox/store"
	"github.com/oncebox/oncebox/store/mongodb"
)

// reachedWithin bounds the first contact. The driver alone would try for 30 s.
const reachedWithin = 10 * time.Second

// database is the store on MongoDB, with what commands ask of it beyond the roles of package store.
type database struct{ *mongodb.Store }

var (
	_ relay.Store     = database{}
	_ store.Lifecycle = database{}
)

// connect omits the address from its errors.
func connect(command *cobra.Command, url string, use func(database) error) error {
	limit, err := cli.MessageBytesOf(command)
	if err != nil {
		return err
	}
	st, err := mongodb.Connect(url, mongodb.Config{MaxMessageBytes: limit, Encryption: keys.OfEnvironment()})
	if err != nil {
		return fmt.Errorf("%s: %w", cli.MongoVariable, err)
	}
	client := st.Database().Client()
	defer func() {
		leaving, cancel := context.WithTimeout(context.WithoutCancel(command.Context()), time.Second)
		defer cancel()
		_ = client.Disconnect(leaving) // the servers time its sessions out
	}()
	reaching, cancel := context.WithTimeout(command.Context(), reachedWithin)
	defer cancel()
	if err := client.Ping(reaching, readpref.Primary()); err != nil {
		return fmt.Errorf("connect to %s: %w", cli.MongoVariable, err)
	}
	return use(database{st})
}

// Name is that of the database.
func (d database) Name() string { return d.Database().Name() }

// collection returns one of the store's.
func (d database) collection(name string) *mongo.Collection {
	return d.Database().Collection("oncebox_"+name, options.Collection().SetReadPreference(readpref.Primary()))
}

// each calls see for the documents that match, in an order or in any.
func each[T any](ctx context.Context, c *mongo.Collection, filter bson.M, how *options.FindOptionsBuilder, see func(T)) error {
	cursor, err := c.Find(ctx, filter, how)
	if err != nil {
		return err
	}
	defer cursor.Close(ctx)
	for cursor.Next(ctx) {
		var one T
		if err := cursor.Decode(&one); err != nil {
			return err
		}
		see(one)
	}
	return cursor.Err()
}

// NoteRelayRun is as in [relay.Store].
func (d database) NoteRelayRun(ctx context.Context, who, why, broker string) error {
	now, err := d.Now(ctx)
	if err == nil {
		entry := bson.M{"at": now.UnixMicro(), "about": store.AboutOutbox, "verb": "relay", "who": who, "why": why, "detail": broker}
		_, err = d.collection("trail").InsertOne(ctx, entry)
	}
	return err
}

// CountOverdue is as in [relay.Store].
func (d database) CountOverdue(ctx context.Context, until time.Time) (count int64, now time.Time, err error) {
	if now, err = d.Now(ctx); err == nil {
		count, err = d.collection("delayed").CountDocuments(ctx, bson.M{"due": bson.M{"$lte": until.UnixMicro()}})
	}
	return count, now, err
}

// CountStoredUntil is as in [relay.Store].
func (d database) CountStoredUntil(ctx context.Context, until time.Time) (count int64, err error) {
	type parked struct {
		Key            string
		At             int64
		Dead, Released bool
	}
	blocked := make(map[string]bool)
	how := options.Find().SetSort(bson.D{{Key: "bucket", Value: 1}, {Key: "place", Value: 1}}).SetProjection(bson.M{"content": 0})
	err = each(ctx, d.collection("parked"), bson.M{}, how, func(one parked) {
		if one.Dead && !one.Released && one.Key != "" {
			blocked[one.Key] = true
		} else if !one.Dead && !blocked[one.Key] && one.At <= until.UnixMicro() {
			count++
		}
	})
	return count, err
}

// Ciphertexts is as in [keys.Store].
func (d database) Ciphertexts(ctx context.Context) ([]keys.Ciphertexts, error) {
	return keys.Count(ctx, d.eachCiphertext)
}

func (d database) eachCiphertext(ctx context.Context, count func(what string, ciphertext []byte)) error {
	type message struct{ Content struct{ Payload []byte } }
	for _, in := range [][2]string{
		{"dead_letters", "dead letters"}, {"deferred", "deferred messages"}, {"delayed", "delayed messages"}, {"parked", "parked messages"}, {"outbox", "unpublished messages"},
	} {
		how := options.Find().SetProjection(bson.M{"content.payload": 1})
		if err := each(ctx, d.collection(in[0]), bson.M{"content.sealed": true}, how, func(one message) { count(in[1], one.Content.Payload) }); err != nil {
			return err
		}
	}
	type record struct{ Answer struct{ Body []byte } }
	bodies := options.Find().SetProjection(bson.M{"answer.body": 1})
	if err := each(ctx, d.collection("records"), bson.M{"answer.sealed": true}, bodies, func(found record) { count("stored answers", found.Answer.Body) }); err != nil {
		return err
	}
	sealed, start := bson.M{"data": bson.M{"$regex": "^" + regexp.QuoteMeta(seal.DataPrefix)}}, bson.M{"$substrBytes": bson.A{"$data", len(seal.DataPrefix), 8}}
	return each(ctx, d.collection("sagas"), sealed, options.Find().SetProjection(bson.M{"start": start}), func(one struct{ Start string }) {
		ciphertext, _ := base64.StdEncoding.DecodeString(one.Start) // what is altered has no key
		count("sagas", ciphertext)
	})
}

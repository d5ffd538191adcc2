package db

import (
	"encoding/hex"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/oncebox/oncebox/dedup"
)

// UUIDOf returns an ID as both drivers send it.
func UUIDOf(id [16]byte) pgtype.UUID { return pgtype.UUID{Bytes: id, Valid: true} }

// Limit formats a timeout setting in milliseconds, rounded up because 0 disables it. It returns nil for none.
func Limit(d time.Duration) any {
	if d <= 0 {
		return nil
	}
	return strconv.FormatInt(int64((d+time.Millisecond-1)/time.Millisecond), 10)
}

// Seconds is a duration as make_interval takes it.
func Seconds(d time.Duration) float64 { return d.Round(time.Microsecond).Seconds() }

// Duration is the inverse of seconds.
func Duration(seconds float64) time.Duration {
	return time.Duration(seconds * float64(time.Second)).Round(time.Microsecond)
}

// OrZero is the zero time for NULL.
func OrZero(at *time.Time) time.Time {
	if at == nil {
		return time.Time{}
	}
	return *at
}

// UUIDArray returns IDs as the text of a uuid[].
func UUIDArray(ids []dedup.ClaimID) string {
	var array TextArray
	array.Grow(2 + 33*len(ids))
	var room [32]byte
	for _, id := range ids {
		array.Add(hex.AppendEncode(room[:0], id[:]))
	}
	return array.End()
}

// TextArray is an array in Postgres' text form, which every driver can send.
type TextArray struct{ strings.Builder }

// Add appends an element, which is quoted already if it needs to be.
func (a *TextArray) Add(element []byte) {
	between := byte(',')
	if a.Len() == 0 {
		between = '{'
	}
	a.WriteByte(between)
	a.Write(element)
}

// End closes the array and returns it.
func (a *TextArray) End() string {
	if a.Len() == 0 {
		a.WriteByte('{')
	}
	a.WriteByte('}')
	return a.String()
}

package servicestate

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/oncebox/oncebox/internal/roles"
	"github.com/oncebox/oncebox/store"
)

// Incarnation is a result of [roles.Housed].Home: a store between two starts of its server. Only Postgres has more than an ID, and v0.5.0
// has stored only the first three words.
type Incarnation struct {
	// Started is zero if the server does not tell.
	Started time.Time
	// IsSynchronous means that a commit returns only when a replica has it.
	IsSynchronous bool

	home, id, version, cluster, timeline string
}

// ParseHome returns the zero Incarnation for "".
func ParseHome(home string) Incarnation {
	fields := append(strings.Fields(home), make([]string, 7)...)
	found := Incarnation{home: home, id: fields[0], version: fields[1], cluster: fields[2], timeline: fields[3], IsSynchronous: fields[6] != ""}
	if seconds, err := strconv.ParseFloat(fields[4], 64); err == nil {
		found.Started = time.UnixMilli(int64(math.Round(seconds * 1000)))
	}
	return found
}

// ID is equal for two incarnations if no commit can have been lost between them. It is empty if the server does not tell its start.
func (i Incarnation) ID() string {
	if i.Started.IsZero() {
		return ""
	}
	return fmt.Sprintf("%s %s %s %d", i.id, i.cluster, i.timeline, i.Started.UnixMilli())
}

// IsIn reports whether both are the same tables, on the same server or its replica.
func (i Incarnation) IsIn(other Incarnation) bool {
	return i.id == other.id && i.cluster == other.cluster
}

// succeeds reports whether only one promotion lies between the two.
func (i Incarnation) succeeds(former Incarnation) bool {
	timeline, err := strconv.Atoi(former.timeline)
	return err == nil && i.timeline == strconv.Itoa(timeline+1)
}

// Vouched returns the last incarnation that has had a verdict, by a check or by an operator.
func (s Restore) Vouched() Incarnation { return ParseHome(s.Home + " " + s.Server) }

// Pin returns a view of a store with a fence, whose records can be saved only on this incarnation.
func (i Incarnation) Pin(st *roles.Store) *roles.Store {
	pinned := *st
	pinned.Contracts = pinnedContracts{st, i.Started}
	return &pinned
}

type pinnedContracts struct {
	in      *roles.Store
	started time.Time
}

func (p pinnedContracts) Contracts(ctx context.Context) ([]store.Contract, error) {
	return p.in.Contracts.Contracts(ctx)
}

func (p pinnedContracts) SaveContract(ctx context.Context, contract store.Contract) error {
	return p.in.Fence.SaveOn(ctx, p.started, contract)
}

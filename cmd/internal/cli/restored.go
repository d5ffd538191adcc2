package cli

import "github.com/oncebox/oncebox/store"

// WatchedSagas is a store that also knows which sagas there are.
type WatchedSagas interface {
	store.Sagas
	store.Watched
}

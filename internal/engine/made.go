package engine

import (
	"reflect"
	"sync"

	"github.com/oncebox/oncebox/internal/roles"
)

// made has a *sync.Map with the names of the consumers for each store of the process. It is a registry because a program's consumers share
// nothing but their store, which may be of any type.
var made sync.Map

// madeKey returns the key of a store in made. All stores of a type that can't be compared share one.
func madeKey(st *roles.Store) any {
	if !reflect.ValueOf(st.Inbox).Comparable() {
		return reflect.TypeOf(st.Inbox)
	}
	return st.Inbox
}

func (c *Core) madeOnStore() *sync.Map {
	found, _ := made.LoadOrStore(madeKey(c.roles), new(sync.Map))
	names, _ := found.(*sync.Map)
	return names
}

// HasMade reports whether the program has made a consumer of that name on the same store.
func (c *Core) HasMade(name string) bool {
	_, has := c.madeOnStore().Load(name)
	return has
}

// ForgetMade lets go of a store whose service has ended.
func ForgetMade(st *roles.Store) { made.Delete(madeKey(st)) }

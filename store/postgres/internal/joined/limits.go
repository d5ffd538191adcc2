package joined

import (
	"database/sql"
	"reflect"
	"time"
)

// A program limits its pool through the handle, since that is what the DB method of GORM returns. But a connection of this driver holds
// nothing, and a handler that waits for one has its real connection already. So the limits are moved to the pool.

// limits are those of a [sql.DB]. 0 means that one is not set.
type limits struct{ open, idle, lifetime, idleTime int64 }

// limitsOf reads fields, since database/sql shows only the first limit. TestJoined_LimitsOnTheHandleAreThoseOfThePool fails if they are renamed.
func limitsOf(db *sql.DB) limits {
	read := func(name string) int64 {
		if field := reflect.ValueOf(db).Elem().FieldByName(name); field.CanInt() {
			return field.Int()
		}
		return 0
	}
	return limits{int64(db.Stats().MaxOpenConnections), read("maxIdleCount"), read("maxLifetime"), read("maxIdleTime")}
}

// moveLimits gives the pool each limit of the handle, unless the program has set that one on the pool itself.
func (c *connector) moveLimits() {
	c.mu.Lock()
	defer c.mu.Unlock()
	asked := limitsOf(c.handle)
	if asked.idle == mostIdle {
		asked.idle = 0
	}
	if asked == (limits{}) {
		return
	}
	has := limitsOf(c.pool)
	move := func(asked, has int64, moved *int64, set func(db *sql.DB, to int64), none int64) {
		if asked != 0 && (has == 0 || has == *moved) {
			set(c.pool, asked)
			*moved = asked
		}
		if asked != 0 {
			set(c.handle, none)
		}
	}
	move(asked.open, has.open, &c.moved.open, func(db *sql.DB, to int64) { db.SetMaxOpenConns(int(to)) }, 0)
	move(asked.idle, has.idle, &c.moved.idle, func(db *sql.DB, to int64) { db.SetMaxIdleConns(int(to)) }, mostIdle)
	move(asked.lifetime, has.lifetime, &c.moved.lifetime, func(db *sql.DB, to int64) { db.SetConnMaxLifetime(time.Duration(to)) }, 0)
	move(asked.idleTime, has.idleTime, &c.moved.idleTime, func(db *sql.DB, to int64) { db.SetConnMaxIdleTime(time.Duration(to)) }, 0)
	c.limited(c.pool.Stats().MaxOpenConnections)
}

package joined

import "context"

// A program may limit the handle in place of the pool, since that is what the DB method of GORM returns. database/sql would then make a
// handler wait, although it has its connection. So this driver takes the limit over, and applies it only to what goes to the pool.

// takeLimit lifts a limit that the program has set on the handle.
func (c *connector) takeLimit() {
	if c.handle.Stats().MaxOpenConnections == 0 {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if most := c.handle.Stats().MaxOpenConnections; most > 0 {
		seats := make(chan struct{}, most)
		c.seats.Store(&seats)
		c.handle.SetMaxOpenConns(0)
		c.handle.SetMaxIdleConns(mostIdle) // the limit has lowered it
		c.limited(most)
	}
}

// awaitSeat waits until the session may use a connection of the pool.
func (c *conn) awaitSeat(ctx context.Context) error {
	seats := c.seats.Load()
	if seats == nil || c.seat != nil {
		return nil
	}
	select {
	case *seats <- struct{}{}:
		c.seat = *seats
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

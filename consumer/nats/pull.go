package nats

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"
)

const (
	// pullExpiry is how long a pull request stays open, unless the durable has a lower limit.
	pullExpiry = 10 * time.Second
	// heartbeat is how often the server confirms that a request is open. After two missed heartbeats the request is
	// considered lost, as in a restart. A request with a shorter expiry ends before that.
	heartbeat = pullExpiry / 2
	// gap is how long to wait for the next message of a batch. It matters only when the server does not signal the
	// end of the batch, which happens while MaxAckPending is reached.
	gap = 20 * time.Millisecond
)

var (
	errSilent   = errors.New("no heartbeat")
	errNobody   = errors.New("no server responds to requests for the durable")
	errDeleted  = errors.New("the durable was deleted")
	errUnpinned = errors.New("the server has ended this reader's turn")
)

// pull fetches the messages of one worker. It uses the wire protocol directly, so that one round trip returns the
// available messages and the status that there are no more. The client library would either prefetch before the
// last messages are handled, or need one trip for the first message and another for the rest.
//
// Invariant: messages are requested only while the worker is idle. A buffered message would use up its AckWait and
// be delivered twice. The method meanwhile collects those that still arrive late.
type pull struct {
	conn    *nats.Conn
	subject string // of requests
	most    int    // messages that a request may ask for
	stands  string // the fields that all requests have, as JSON
	inbox   *nats.Subscription
	answers chan *nats.Msg
	closed  chan struct{} // closed when nothing more comes
	back    chan nats.Status
	timer   *time.Timer

	standing int         // messages that the last request may still bring
	refused  bool        // other requests had taken all available messages
	early    []*nats.Msg // came while the worker was busy
}

func newPull(conn *nats.Conn, config Config, longest time.Duration) (*pull, error) {
	stands := fmt.Sprintf(`"expires":%d,"idle_heartbeat":%d`, pullExpiry, heartbeat)
	if longest > 0 && longest < pullExpiry {
		stands = fmt.Sprintf(`"expires":%d`, longest)
	}
	p := &pull{
		stands: stands,
		conn:   conn, subject: config.api() + "CONSUMER.MSG.NEXT." + config.Stream + "." + config.Durable, most: config.Batch,
		answers: make(chan *nats.Msg, 2*config.Batch+10), // with those of a request that seemed lost, and heartbeats
		closed:  make(chan struct{}), timer: time.NewTimer(pullExpiry),
	}
	var err error
	if p.inbox, err = conn.ChanSubscribe(conn.NewInbox(), p.answers); err != nil {
		return nil, fmt.Errorf("pull: %w", err)
	}
	p.inbox.SetClosedHandler(func(string) { close(p.closed) })
	p.back = conn.StatusChanged(nats.CONNECTED)
	return p, nil
}

// next returns the available messages, about room of them. It blocks only while there are none, and may return
// none. The caller must also handle messages that are returned with an error.
func (p *pull) next(stopping context.Context, room int) (all []*nats.Msg, err error) {
	all, p.early = p.early, nil
	asked := p.standing == 0 && len(all) == 0
	if asked {
		if err := p.ask(room); err != nil {
			return nil, err
		}
	}
	p.timer.Reset(2 * heartbeat)
	for len(all) == 0 || len(p.answers) > 0 || p.standing > 0 && asked {
		select {
		case answer := <-p.answers:
			if over, err := p.take(answer, &all); err != nil || over && len(all) == 0 {
				return all, err
			}
			if len(all) > 0 {
				p.timer.Reset(gap)
			} else {
				p.timer.Reset(2 * heartbeat)
			}
		case <-p.timer.C:
			if len(all) == 0 {
				p.standing, err = 0, errSilent
			}
			return all, err
		case <-p.back: // the request may be lost with the old connection
			p.standing = 0
			return all, nil
		case <-stopping.Done():
			return all, nil
		case <-p.closed:
			return all, nats.ErrConnectionClosed
		}
	}
	return all, nil
}

// ask sends a pull request for the available messages.
func (p *pull) ask(room int) error {
	for len(p.back) > 0 {
		<-p.back
	}
	// With no_wait and expires, the server waits for the first message and ends the request when there are no more.
	// It rejects such a request while other requests cover all available messages; a plain request is queued.
	noWait := `,"no_wait":true`
	if p.standing = min(room, p.most); p.standing == 1 || p.refused {
		p.standing, p.refused, noWait = 1, false, ""
	}
	request := fmt.Appendf(nil, `{"batch":%d,%s%s}`, p.standing, p.stands, noWait)
	if err := p.conn.PublishRequest(p.subject, p.inbox.Subject, request); err != nil {
		p.standing = 0
		return err
	}
	return nil
}

// take appends a message to all, or processes a status reply. It reports whether the request has ended.
func (p *pull) take(answer *nats.Msg, all *[]*nats.Msg) (over bool, err error) {
	if answer.Reply != "" { // only messages have a reply subject; a producer may set a header "Status"
		*all = append(*all, answer)
		p.standing = max(p.standing-1, 0)
		return false, nil
	}
	status, why := answer.Header.Get("Status"), answer.Header.Get("Description")
	if status == "100" || why == "Batch Completed" { // a heartbeat, or what follows the last message of a request
		return false, nil
	}
	p.standing = 0
	switch {
	case status == "404", status == "408", why == "Message Size Exceeds MaxBytes":
		p.refused = why == "Requests Pending"
		return true, nil
	case status == "423":
		return true, errUnpinned
	case status == "503":
		return true, errNobody
	case why == "Consumer Deleted":
		return true, errDeleted
	}
	return true, fmt.Errorf("%s %s", status, why)
}

// meanwhile returns the messages that arrived while the worker was busy. They are handled next.
func (p *pull) meanwhile() []*nats.Msg {
	for len(p.answers) > 0 {
		_, _ = p.take(<-p.answers, &p.early) // an error recurs with the next request
	}
	return p.early
}

// end cancels any open request, and returns the messages that the server sent before it saw the cancellation.
func (p *pull) end(patience context.Context) []*nats.Msg {
	p.timer.Stop()
	p.conn.RemoveStatusListener(p.back)
	if p.conn.IsConnected() {
		_ = p.inbox.Drain() // fails when the connection is closed, and then closed is, too
	} else {
		_ = p.inbox.Unsubscribe()
	}
	select {
	case <-p.closed:
	case <-patience.Done():
	}
	return p.meanwhile()
}

package jetstream

import (
	"bytes"
	"encoding/json"
	"strconv"
	"sync"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// async publishes without blocking, and calls back when the server answers or the message times out. The client's
// PublishMsgAsync uses a timer per message, and takes as long to parse an answer as to send the message.
type async struct {
	conn    *natsgo.Conn
	timeout time.Duration
	inbox   string // prefix of reply subjects, followed by the message's number

	mu        sync.Mutex // guards the rest
	listening bool
	looking   bool // a timeout check is scheduled
	waiting   map[uint64]waiting
	last      uint64
}

// waiting is a message that awaits its answer.
type waiting struct {
	subject string
	until   time.Time
	answer  answer
}

// answer is called once: with the message's place, or with an error.
type answer func(stored, error)

// stored is where a message is.
type stored struct {
	stream    string
	sequence  uint64
	duplicate bool // it was there before
}

func newAsync(conn *natsgo.Conn, timeout time.Duration) *async {
	return &async{conn: conn, timeout: timeout, inbox: conn.NewInbox() + ".", waiting: make(map[uint64]waiting)}
}

// publish sends a message. The answer comes from another goroutine, or from this one.
func (a *async) publish(msg *natsgo.Msg, then answer) {
	number, err := a.expect(msg.Subject, then)
	if err != nil {
		then(stored{}, err)
		return
	}
	msg.Reply = a.inbox + strconv.FormatUint(number, 36)
	if err := a.conn.PublishMsg(msg); err != nil {
		a.tell(number, stored{}, err)
	}
}

// expect registers a callback, and returns the message's number.
func (a *async) expect(subject string, then answer) (uint64, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.listening {
		if _, err := a.conn.Subscribe(a.inbox+"*", a.hear); err != nil {
			return 0, err
		}
		a.listening = true
		go a.watch(a.conn.StatusChanged(natsgo.RECONNECTING, natsgo.CLOSED))
	}
	if !a.looking {
		a.looking = true
		time.AfterFunc(a.timeout/lateness, a.look)
	}
	a.last++
	a.waiting[a.last] = waiting{subject, time.Now().Add(a.timeout), then}
	return a.last, nil
}

// lateness bounds how late a timeout is reported: by timeout/lateness.
const lateness = 10

// look fails messages that have timed out, and reschedules itself while any are waiting.
func (a *async) look() {
	now := time.Now()
	a.mu.Lock()
	if a.looking = len(a.waiting) > 0; a.looking {
		time.AfterFunc(a.timeout/lateness, a.look)
	}
	a.mu.Unlock()
	a.tellAll(jetstream.ErrAsyncPublishTimeout, func(one waiting) bool { return now.After(one.until) })
}

// watch fails all waiting messages when the connection is lost: their answers won't arrive on a new one.
func (a *async) watch(changes <-chan natsgo.Status) {
	for status := range changes {
		a.tellAll(natsgo.ErrDisconnected, func(waiting) bool { return true })
		if status == natsgo.CLOSED {
			return
		}
	}
}

// forbid fails a message to the subject that err forbids, since the server won't answer it. err does not
// identify the message, so forbid picks the latest: the subject may have been allowed for earlier ones.
func (a *async) forbid(err error) {
	subject := forbidden(err)
	last := uint64(0)
	a.mu.Lock()
	for number, one := range a.waiting {
		if one.subject == subject {
			last = max(last, number)
		}
	}
	a.mu.Unlock()
	a.tell(last, stored{}, err)
}

func (a *async) tellAll(err error, which func(waiting) bool) {
	a.mu.Lock()
	var over []uint64
	for number, one := range a.waiting {
		if which(one) {
			over = append(over, number)
		}
	}
	a.mu.Unlock()
	for _, number := range over {
		a.tell(number, stored{}, err)
	}
}

// tell calls a message's callback, at most once.
func (a *async) tell(number uint64, at stored, err error) {
	a.mu.Lock()
	then := a.waiting[number].answer
	delete(a.waiting, number)
	a.mu.Unlock()
	if then != nil {
		then(at, err)
	}
}

// hear handles a reply from the server.
func (a *async) hear(msg *natsgo.Msg) {
	number, err := strconv.ParseUint(msg.Subject[len(a.inbox):], 36, 64)
	if err != nil {
		return // not a reply to this sink
	}
	const noResponders = "503"
	if len(msg.Data) == 0 && msg.Header.Get("Status") == noResponders {
		a.tell(number, stored{}, jetstream.ErrNoStreamResponse)
		return
	}
	at, err := readAnswer(msg.Data)
	a.tell(number, at, err)
}

// readAnswer parses a stream's acknowledgement. The usual form, {"stream":"ORDERS","seq":12}, bypasses package json.
func readAnswer(data []byte) (at stored, err error) {
	rest, plain := bytes.CutPrefix(data, []byte(`{"stream":"`))
	stream, rest, _ := bytes.Cut(rest, []byte(`","seq":`))
	digits, whole := bytes.CutSuffix(rest, []byte(`}`))
	if plain && whole && len(stream) > 0 && !bytes.ContainsAny(stream, `"\`) {
		if sequence, err := strconv.ParseUint(string(digits), 10, 64); err == nil {
			return stored{stream: string(stream), sequence: sequence}, nil
		}
	}
	var said struct {
		*jetstream.PubAck
		Error *jetstream.APIError `json:"error"`
	}
	switch err := json.Unmarshal(data, &said); {
	case err != nil:
		return at, jetstream.ErrInvalidJSAck
	case said.PubAck == nil && said.Error == nil, said.Error == nil && said.Stream == "":
		return at, jetstream.ErrInvalidJSAck
	case said.PubAck != nil:
		at = stored{said.Stream, said.Sequence, said.Duplicate}
	}
	if said.Error != nil {
		return at, said.Error
	}
	return at, nil
}

package servers

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// lockPoll is the real time after which a statement may be waiting for a lock, and the bubble's time that then passes.
	lockPoll = 10 * time.Millisecond
	// notifyPoll is the longest delay of a notification.
	notifyPoll = 250 * time.Millisecond
)

// proxy carries one connection between a pipe in the bubble and Postgres. A wait on the pipe lets the bubble's time pass, and a wait
// on the socket does not. So the proxy reads the socket only while an answer is due.
//
// A message is a letter for its type, a length and a body: https://www.postgresql.org/docs/current/protocol-message-formats.html
type proxy struct {
	db                *database
	client            net.Conn
	server            *net.TCPConn
	requests, answers *bufio.Reader
	pid               uint32 // of the session; zero until the login
}

// connect opens a connection whose statements pass through call; see [link.call].
func (d *database) connect(call func(run func()) bool) net.Conn {
	near, far := net.Pipe()
	network, address := pgconn.NetworkAddress(d.config.ConnConfig.Host, d.config.ConnConfig.Port)
	p := &proxy{db: d, client: far, server: must(net.Dial(network, address)).(*net.TCPConn), requests: bufio.NewReader(far)}
	p.answers = bufio.NewReader(p)
	d.proxies.Go(func() {
		p.serve(call)
		// No time passes until the session has ended, and so has released its locks. Errors mean that it has.
		_ = far.Close()
		_ = p.server.CloseWrite()
		_, _ = io.Copy(io.Discard, p)
		_ = p.server.Close()
	})
	return near
}

// serve returns when either side has hung up, or an answer is to be lost.
func (p *proxy) serve(call func(run func()) bool) {
	startup, err := readMessage(p.requests, 0)
	if err != nil || !p.reply(p.ask(startup)) {
		return
	}
	for listens := false; !listens || p.notify(); {
		request, types, err := readUntil(p.requests, "SQX") // Sync, Query, Terminate
		if err != nil {
			return
		}
		listens = listens || types == "Q" && bytes.Contains(request, []byte("LISTEN "))
		var answer []byte
		run := func() { answer, err = p.ask(request) }
		if strings.ContainsAny(types, "EQ") && !bytes.HasSuffix(request, []byte("-- ping\x00")) { // Execute, Query
			p.db.setClock()
			if !call(run) {
				return
			}
		} else {
			run()
		}
		if !p.reply(answer, err) {
			return
		}
	}
}

// notify passes notifications on until the client speaks. It reports whether the connection is still open.
func (p *proxy) notify() bool {
	const sync, ready = "S\x00\x00\x00\x04", "Z\x00\x00\x00\x05I"
	for {
		_ = p.client.SetReadDeadline(time.Now().Add(notifyPoll)) // Peek reports a closed pipe
		_, err := p.requests.Peek(1)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return p.client.SetReadDeadline(time.Time{}) == nil
		}
		answer, err := p.ask([]byte(sync))
		if string(answer) != ready && !p.reply(bytes.TrimSuffix(answer, []byte(ready)), err) {
			return false
		}
	}
}

// ask makes one round trip.
func (p *proxy) ask(request []byte) (answer []byte, err error) {
	if _, err := p.server.Write(request); err != nil {
		return nil, err
	}
	for {
		message, err := readMessage(p.answers, 1)
		if err != nil {
			return answer, err
		}
		answer = append(answer, message...)
		switch message[0] {
		case 'K': // BackendKeyData
			p.pid = binary.BigEndian.Uint32(message[5:])
		case 'Z': // ReadyForQuery
			return answer, nil
		}
	}
}

// reply passes on what the server has said, even before a failure. It reports whether the connection is still open.
func (p *proxy) reply(answer []byte, failure error) bool {
	if len(answer) == 0 {
		return false
	}
	_, err := p.client.Write(answer)
	return err == nil && failure == nil
}

// Read reads from the server. It lets time pass while the session waits for a lock, whose holder may be waiting for a timer.
func (p *proxy) Read(into []byte) (int, error) {
	for {
		check(p.server.SetReadDeadline(time.Now().Add(lockPoll))) // a socket measures that distance in real time
		n, err := p.server.Read(into)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if p.db.isBlocked(p.pid) {
			time.Sleep(lockPoll)
		}
	}
}

// readUntil reads messages up to one whose type is in last.
func readUntil(from *bufio.Reader, last string) (messages []byte, types string, err error) {
	for !strings.ContainsAny(types, last) {
		message, err := readMessage(from, 1)
		if err != nil {
			return nil, "", err
		}
		messages, types = append(messages, message...), types+string(message[:1])
	}
	return messages, types, nil
}

// readMessage reads a whole message. typeBytes is 1, except for a client's first message, which has no type.
func readMessage(from *bufio.Reader, typeBytes int) ([]byte, error) {
	head, err := from.Peek(typeBytes + 4)
	if err != nil {
		return nil, err
	}
	message := make([]byte, typeBytes+int(binary.BigEndian.Uint32(head[typeBytes:])))
	_, err = io.ReadFull(from, message)
	return message, err
}

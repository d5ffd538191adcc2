// Package seal holds the formats of what is encrypted at rest: messages, sagas' data and answers. Each is bound to the
// row that it belongs to, so a ciphertext that is copied into another does not open.
//
// Invariant: the formats are stored, so they never change.
package seal

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/gob"
	"errors"
	"fmt"
	"reflect"
)

// AEAD is store.AEAD.
type AEAD interface {
	Encrypt(plaintext, associatedData []byte) ([]byte, error)
	Decrypt(ciphertext, associatedData []byte) ([]byte, error)
}

// DecryptOnly marks keys with which nothing new is encrypted.
type DecryptOnly struct{ AEAD }

// Encrypts reports whether new content is encrypted with keys, which may be nil.
func Encrypts(keys AEAD) bool {
	if is, ok := keys.(*cached); ok {
		keys = is.AEAD
	}
	_, only := keys.(DecryptOnly)
	return keys != nil && !only
}

// Check refuses a nil pointer, such as the result of a failed sealed.FromEnvironment. No keys at all are fine.
func Check(keys AEAD) error {
	if only, is := keys.(DecryptOnly); is {
		return Check(only.AEAD)
	}
	if value := reflect.ValueOf(keys); value.Kind() == reflect.Pointer && value.IsNil() {
		return fmt.Errorf("Encryption: is a nil %T; check the error of what has returned it", keys)
	}
	return nil
}

// ErrUnreadable is store.ErrUnreadable.
var ErrUnreadable = errors.New("it is encrypted, and can't be decrypted")

var (
	errNoKeys  = fmt.Errorf("%w: this process has no keys; set Encryption in the store's or the service's Config", ErrUnreadable)
	errAltered = fmt.Errorf("%w: it was changed, or belongs to another row; look for who else writes to the store", ErrUnreadable)
)

func encrypt(keys AEAD, plain, row []byte) ([]byte, error) {
	sealed, err := keys.Encrypt(plain, row)
	if err != nil {
		return nil, fmt.Errorf("encrypt: %w", err)
	}
	return sealed, nil
}

// decrypt does not wrap the error of the keys: its class, such as a timeout's, says nothing about the content.
func decrypt(keys AEAD, sealed, row []byte) ([]byte, error) {
	if keys == nil {
		return nil, errNoKeys
	}
	plain, err := keys.Decrypt(sealed, row)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", ErrUnreadable, err.Error())
	}
	return plain, nil
}

// Row identifies what a message's ciphertext belongs to.
type Row []byte

// Outbox is the row of an outbox message, also while it is delayed or parked.
func Outbox(id, topic, key string) Row {
	row := append(make([]byte, 0, 8+len(id)+len(topic)+len(key)), 'o')
	return appendText(appendText(appendText(row, id), topic), key)
}

// Letter is the row of a dead letter.
func Letter(id [16]byte) Row { return append([]byte{'l'}, id[:]...) }

// Deferred is the row of a deferred message.
func Deferred(id [16]byte) Row { return append([]byte{'d'}, id[:]...) }

func appendText(to []byte, text string) []byte {
	return append(binary.AppendUvarint(to, uint64(len(text))), text...)
}

// Message encrypts a message's headers and payload together; see envelope.go. The plaintext
// is the length of the headers, their names
// and values, each after its length, and then the payload.
func Message(keys AEAD, of Row, headers map[string]string, payload []byte) ([]byte, error) {
	size := 0
	for name, value := range headers {
		size += len(name) + len(value) + 2*binary.MaxVarintLen32
	}
	plain := make([]byte, headersAt, headersAt+size+len(payload))
	for name, value := range headers {
		plain = appendText(appendText(plain, name), value)
	}
	binary.BigEndian.PutUint64(plain, uint64(len(plain[headersAt:])))
	return cacheOf(keys).envelop(append(plain, payload...), of)
}

const headersAt = 8

// OpenMessage is the inverse of [Message]. headers is nil if there are none. Errors wrap [ErrUnreadable].
func OpenMessage(keys AEAD, of Row, sealed []byte) (headers map[string]string, payload []byte, err error) {
	if keys == nil {
		return nil, nil, errNoKeys
	}
	plain, err := cacheOf(keys).open(sealed, of)
	if err != nil {
		return nil, nil, err
	}
	if len(plain) < headersAt || binary.BigEndian.Uint64(plain) > uint64(len(plain[headersAt:])) {
		return nil, nil, errAltered
	}
	end := headersAt + binary.BigEndian.Uint64(plain)
	left := texts{raw: plain[headersAt:end], all: string(plain[headersAt:end])}
	if len(left.raw) > 0 {
		headers = make(map[string]string)
	}
	for len(left.raw) > 0 {
		name := left.next()
		headers[name] = left.next()
	}
	if left.broken {
		return nil, nil, errAltered
	}
	return headers, plain[end:], nil
}

// texts reads what appendText has written. They share the memory of all, which has the same bytes as raw.
type texts struct {
	raw    []byte
	all    string
	broken bool
}

func (t *texts) next() (text string) {
	size, at := binary.Uvarint(t.raw)
	if at <= 0 || size > uint64(len(t.raw[at:])) {
		t.raw, t.broken = nil, true
		return ""
	}
	t.raw, t.all = t.raw[at:], t.all[at:]
	text, t.raw, t.all = t.all[:size], t.raw[size:], t.all[size:]
	return text
}

// Encrypted data of a saga is JSON like its other data, with the ciphertext in Base64. No Go type decodes a list of that
// number and a text, so a release without encryption parks the instance instead of running its steps on ciphertext.
const (
	DataPrefix = `[1e999,"`
	dataSuffix = `"]`
)

// IsData reports whether a saga's stored data is encrypted.
func IsData(stored []byte) bool { return bytes.HasPrefix(stored, []byte(DataPrefix)) }

// Data returns a saga's data as it is stored: encrypted if keys [Encrypts].
func Data(keys AEAD, saga [16]byte, data []byte) (string, error) {
	if !Encrypts(keys) {
		if IsData(data) { // only a json.RawMessage can look like that
			return " " + string(data), nil
		}
		return string(data), nil
	}
	sealed, err := encrypt(keys, data, append([]byte{'s'}, saga[:]...))
	return DataPrefix + base64.StdEncoding.EncodeToString(sealed) + dataSuffix, err
}

// OpenData is the inverse of [Data]. Errors wrap [ErrUnreadable].
func OpenData(keys AEAD, saga [16]byte, stored []byte) ([]byte, error) {
	if !IsData(stored) {
		return stored, nil
	}
	sealed, err := base64.StdEncoding.AppendDecode(nil, bytes.TrimSuffix(stored[len(DataPrefix):], []byte(dataSuffix)))
	if err != nil {
		return nil, errAltered
	}
	return decrypt(keys, sealed, append([]byte{'s'}, saga[:]...))
}

// sealedAnswer is the encrypted part of an answer.
type sealedAnswer struct {
	Header map[string][]string
	Body   []byte
}

// Answer encrypts the header and body of a claim's answer.
func Answer(keys AEAD, claim [16]byte, header map[string][]string, body []byte) ([]byte, error) {
	var plain bytes.Buffer
	if err := gob.NewEncoder(&plain).Encode(sealedAnswer{header, body}); err != nil {
		return nil, fmt.Errorf("encode: %w", err)
	}
	return encrypt(keys, plain.Bytes(), claim[:])
}

// OpenAnswer is the inverse of [Answer]. Errors wrap [ErrUnreadable].
func OpenAnswer(keys AEAD, claim [16]byte, sealed []byte) (header map[string][]string, body []byte, err error) {
	plain, err := decrypt(keys, sealed, claim[:])
	if err != nil {
		return nil, nil, err
	}
	var read sealedAnswer
	if gob.NewDecoder(bytes.NewReader(plain)).Decode(&read) != nil {
		return nil, nil, errAltered
	}
	return read.Header, read.Body, nil
}

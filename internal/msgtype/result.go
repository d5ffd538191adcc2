package msgtype

import (
	"errors"
	"fmt"
	"reflect"

	"github.com/oncebox/oncebox/internal/text/jsontree"
	"github.com/oncebox/oncebox/internal/text/mistake"
)

// The result of a saga's command is encoded like a message of its type, but has neither a key nor an envelope.

// NeedsPayload reports whether a result of type R can hold anything.
func NeedsPayload[R any]() bool { return Base(reflect.TypeFor[R]()).Size() > 0 }

// EncodeResult returns the payload of a result. That of a nil pointer is JSON's null.
func EncodeResult[R any](all *Registry, result R) ([]byte, error) {
	pointer := reflect.ValueOf(&result)
	if reflect.TypeFor[R]().Kind() == reflect.Pointer {
		if pointer = pointer.Elem(); pointer.IsNil() {
			return []byte(null), nil
		}
	}
	encoded, err := all.Of(reflect.TypeFor[R]()).encode(pointer)
	switch {
	case err != nil: // it may quote the value
		return nil, fmt.Errorf("result: %v can't be encoded (%T)", reflect.TypeFor[R](), err)
	case len(encoded) == 0: // as protobuf without fields, which must not pass for a missing result
		return []byte(null), nil
	}
	return encoded, nil
}

const null = "null"

// isPlainJSON reports whether package json encodes and decodes the type.
func (k *Type) isPlainJSON() bool { return k.ownDecode == nil && !k.generated }

// CheckResultType refuses a type of results that can't be read back.
func (all *Registry) CheckResultType(t reflect.Type) error {
	if !all.Of(t).isPlainJSON() {
		return nil
	}
	return jsontree.CheckRoundTripOfType(t)
}

// CheckResult refuses a result that its saga and its compensation would not get as it is.
func CheckResult[R any](all *Registry, result R, encoded []byte) error {
	if all.Of(reflect.TypeFor[R]()).isPlainJSON() {
		return mistake.Within("result", jsontree.CheckRoundTrip(result, encoded))
	}
	_, err := DecodeResult[R](all, encoded)
	return err
}

// DecodeResult returns the result in a payload, which may be empty only if [NeedsPayload] is false.
func DecodeResult[R any](all *Registry, payload []byte) (result R, err error) {
	k := all.Of(reflect.TypeFor[R]())
	switch {
	case len(payload) == 0 && NeedsPayload[R]():
		err = errors.New("it is missing")
	case len(payload) == 0, string(payload) == null:
		return result, nil
	default:
		var value reflect.Value
		if value, err = k.decodeOwn(payload); err == nil {
			result = As[R](value)
		}
	}
	if err != nil {
		return result, fmt.Errorf("result: %w", err)
	}
	return result, nil
}

// decodeOwn reads a payload that the type has encoded.
func (k *Type) decodeOwn(payload []byte) (reflect.Value, error) {
	switch {
	case k.ownDecode != nil:
		return k.ownDecode(payload)
	case k.generated:
		return k.decodeProtobuf(payload)
	}
	value, _, err := k.decodeJSON(payload)
	return value, err
}

// Names returns all that a message may call a type, its own name first.
func (all *Registry) Names(t reflect.Type) []string { return all.Of(t).names() }

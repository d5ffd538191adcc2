package oncebox

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/oncebox/oncebox/internal/payload"
)

// decode returns the value in a payload, and the tagged fields that it lacks and that have never come.
func (k *kind) decode(sent []byte) (value reflect.Value, absent []*payload.Field, err error) {
	if k.ownDecode != nil {
		value, err = k.ownDecode(sent)
		return value, nil, err
	}
	content, _, err := k.unwrap(sent)
	switch {
	case err != nil:
		return value, nil, err
	case k.generated:
		value, err = k.decodeProtobuf(content)
		return value, nil, err
	}
	return k.decodeJSON(content)
}

// unwrap takes a message out of its envelopes. described means that the type, or its decoder, is made for the envelope.
func (k *kind) unwrap(sent []byte) (content []byte, described bool, err error) {
	if k.ownDecode != nil || k.plan.DecodesItself() && k.opens(sent) {
		return sent, true, nil
	}
	return k.plan.Unwrap(sent)
}

// opens reports whether the type's own method looks into an envelope, by trying it without the content.
func (k *kind) opens(sent []byte) bool {
	hollow := payload.Hollow(sent)
	if hollow == nil {
		return false
	}
	whole, _, err := k.decodeJSON(sent)
	without, _, refusal := k.decodeJSON(hollow)
	return err == nil && (refusal != nil || !reflect.DeepEqual(whole.Interface(), without.Interface()))
}

// decodeJSON has errors of its own, because those of the decoder may quote the payload.
func (k *kind) decodeJSON(document []byte) (value reflect.Value, absent []*payload.Field, err error) {
	if document, absent, err = k.plan.Fit(document); err != nil {
		return value, nil, err
	}
	value = reflect.New(k.of)
	if err = json.Unmarshal(document, value.Interface()); err == nil {
		return value, absent, nil
	}
	if misfit, is := errors.AsType[*json.UnmarshalTypeError](err); is {
		written, _, _ := strings.Cut(misfit.Value, " ")
		return value, nil, fmt.Errorf("payload does not fit %v: JSON field %q has a value of kind %s that is no %v", k.of, misfit.Field, written, misfit.Type)
	}
	return value, nil, fmt.Errorf("payload does not fit %v: a field that decodes itself has refused its value (%T)", k.of, err)
}

// decodeProtobuf also reads JSON. In the binary form "{" would begin a group, which proto3 does not have; see
// https://protobuf.dev/programming-guides/encoding/#groups
func (k *kind) decodeProtobuf(content []byte) (value reflect.Value, err error) {
	unmarshal := proto.Unmarshal
	if text := payload.Trim(content); bytes.HasPrefix(text, []byte("{")) && json.Valid(text) {
		if content, _, err = k.plan.Fit(text); err != nil {
			return value, err
		}
		unmarshal = protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal
	}
	if value = reflect.New(k.of); unmarshal(content, as[proto.Message](value)) != nil { // the error may quote the payload
		return value, fmt.Errorf("payload of %d bytes is not a %v in protobuf; for a schema registry's prefix, Describe the type with a Decode", len(content), k.of)
	}
	return value, nil
}

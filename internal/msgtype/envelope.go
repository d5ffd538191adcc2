package msgtype

import (
	"bytes"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/oncebox/oncebox/internal/payload"
	"github.com/oncebox/oncebox/internal/unavailable"
)

// A consumer's only handler may take whole envelopes. It then also gets those with a name that it does not know: it may look at
// the name itself, or its topic may have one type, whose name the program has never stated.

// takesEnvelope reports whether the only handler gets a message whose envelope has these names.
func (d *Dispatcher) takesEnvelope(msg *message.Message, names []payload.Name) bool {
	k := d.routes[0].Type
	envelope, described, _ := k.unwrap(msg.Payload)
	if r, _ := d.routeByNames(names); !described || r != nil {
		return described
	}
	if k.isMistakenFor(envelope, names) {
		return false
	}
	name := names[0].Spellings[0]
	if d.said.isFirst("envelope "+name[:min(len(name), longestType)]) && k.isBlindTo(envelope, name, k.name) {
		d.settings.Logger.WarnContext(msg.Context(), "the only handler gets an envelope that may be of another type", "consumer", d.settings.Name,
			"type", plainly(allShown(names)), "next", "Describe the handler's type with the name in its own envelopes among its Aliases")
	}
	return true
}

// isMistakenFor reports whether an envelope with unknown names is of another type, and would be handled as one of this.
// It is of another if the program has stated a name that is written in the same way.
func (k *Type) isMistakenFor(envelope []byte, names []payload.Name) bool {
	return slices.ContainsFunc(k.stated, func(own string) bool {
		return slices.ContainsFunc(names, func(name payload.Name) bool {
			return slices.ContainsFunc(name.Spellings, func(sent string) bool { return styleOf(sent) == styleOf(own) }) &&
				k.isBlindTo(envelope, name.Spellings[0], own)
		})
	})
}

// styleOf tells apart "OrderPlaced", "shop.OrderPlaced", "order.placed" and "placed".
func styleOf(name string) [2]bool {
	return [2]bool{strings.ContainsAny(name, `.:+$\/_-`), name != strings.ToLower(name) && name != strings.ToUpper(name)}
}

// isBlindTo reports whether the type makes the same of an envelope if that has another name, by trying it.
func (k *Type) isBlindTo(envelope []byte, name, other string) bool {
	renamed := bytes.ReplaceAll(envelope, []byte(strconv.Quote(name)), []byte(strconv.Quote(other)))
	if bytes.Equal(renamed, envelope) { // the name has escapes
		return false
	}
	sent, _, err := k.decode(bytes.Clone(envelope))
	changed, _, refusal := k.decode(renamed)
	if err != nil || refusal != nil {
		return err != nil && refusal != nil && !unavailable.IsOutage(err)
	}
	return reflect.DeepEqual(sent.Interface(), changed.Interface())
}

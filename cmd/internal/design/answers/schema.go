package answers

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
)

// object is one of JSON.
type object = map[string]any

// Schema returns the file's JSON Schema, which editors use for completion, help and validation.
func Schema() []byte {
	whole := file.schema()
	whole["$schema"] = "http://json-schema.org/draft-07/schema#"
	whole["$id"] = Address
	whole["description"] = "Facts about a system's idempotency that its code and database cannot show."
	whole["definitions"] = object{"text": object{"type": scalar}}
	var b bytes.Buffer
	written := json.NewEncoder(&b)
	written.SetEscapeHTML(false)
	written.SetIndent("", "  ")
	if err := written.Encode(whole); err != nil {
		panic(err) // it holds only texts, lists and objects
	}
	return b.Bytes()
}

// Address is the URL at which [Schema] is published.
const Address = "https://raw.githubusercontent.com/oncebox/oncebox/main/docs/oncebox.schema.json"

// words are texts. YAML takes some for numbers or the like: a key may be 61.
var words = object{"$ref": "#/definitions/text"}

var scalar = []string{"string", "number", "boolean", "null"}

func (text) schema() object { return words }

func (f fields) schema() object {
	properties := make(object)
	for _, one := range f {
		described := maps.Clone(one.form.schema())
		described["description"] = one.about + "."
		properties[one.name] = described
	}
	return object{"type": []string{"object", "null"}, "properties": properties, "additionalProperties": false}
}

func (n names) schema() object {
	return object{"type": []string{"object", "null"}, "additionalProperties": n.each.schema()}
}

func (e either) schema() object {
	return object{"anyOf": []object{e.short.schema(), e.long.schema()}}
}

func (e entries) schema() object {
	if e.value == anything {
		return e.free()
	}
	value := "\\s*(" + e.value.pattern + ")\\s*"
	reasoned := value + "(: [\\s\\S]*)?"
	listed := make(object)
	for _, word := range e.value.words {
		listed[word] = words
	}
	if e.alone {
		listed["why"] = object{"type": scalar, "description": "The reason for what the program says."}
		value += "|why"
	}
	reasons := object{
		"type": "object", "properties": listed, "propertyNames": matching(value),
		"additionalProperties": words,
	}
	single := []object{{"enum": e.value.words}, orNothing(matching(reasoned)), reasons}
	if e.sentence() {
		single = append(single, object{"type": "string", "pattern": sentence})
	}
	if e.value.number != nil {
		single = append(single, e.value.number)
	}
	if !e.many {
		reasons["maxProperties"] = 1
		return object{"anyOf": single}
	}
	several := matching(value + "([,;]" + value + ")*|" + reasoned + "(;" + reasoned + ")*")
	return object{"anyOf": append(slices.Clone(single), several, object{"type": "array", "items": object{"anyOf": single}})}
}

// free is the schema of entries that are texts of one's own.
func (e entries) free() object {
	single := object{
		"type": append([]string{"object"}, scalar...), "propertyNames": object{"pattern": "\\S"},
		"additionalProperties": words,
	}
	return object{"anyOf": []object{single, {"type": "array", "items": single}}}
}

// orNothing accepts an entry that is empty, too. It is no branch of its own, since editors would propose it.
func orNothing(text object) object {
	text["type"] = []string{"string", "null"}
	return text
}

func matching(pattern string) object {
	return object{"type": "string", "pattern": "^(" + pattern + ")$"}
}

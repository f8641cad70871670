package kvs

import (
	"fmt"
	"reflect"

	"kalzu.dev/kvs/internal/document"
)

// converter turns the entries at and below a key into a value of the type T.
type converter[T any] struct {
	key string
	// The defaults are either a value or entries.
	base     T
	hasBase  bool
	defaults map[string]Entry
}

// conversion is a valid value, with what tells it from other values.
type conversion[T any] struct {
	value    *T
	document any
	// A second decoding, which nobody else has. Reading the value itself would race with a field that has a lock of its own.
	twin *T
}

// isLike compares the documents too, since a value with a function never equals another.
func (c conversion[T]) isLike(other conversion[T]) bool {
	return reflect.DeepEqual(c.document, other.document) || reflect.DeepEqual(c.twin, other.twin)
}

func newConverter[T any](key string, defaults any) (c converter[T], err error) {
	c.key = key
	base, isValue := defaults.(T)
	if pointer, _ := defaults.(*T); pointer != nil {
		base, isValue = *pointer, true
	}
	// A document would pass for a value of these types, and its names would not be expanded.
	t := reflect.TypeFor[T]()
	isUntyped := t == reflect.TypeFor[any]() || t == reflect.TypeFor[map[string]any]()
	if isValue && !(isUntyped && isMapOfNames(defaults)) {
		c.hasBase = true
		if c.base, err = document.Clone(base); err != nil {
			return c, fmt.Errorf("kvs: the defaults cannot be copied: %w", err)
		}
		return c, nil
	}
	if defaults != nil && !isMapOfNames(defaults) {
		return c, fmt.Errorf("kvs: the defaults must be a %v or a map from names to values, not %T", t, defaults)
	}
	c.defaults, err = defaultEntries(key, defaults)
	return c, err
}

func (c converter[T]) hasDefaults() bool { return c.hasBase || c.defaults != nil }

// convert calls methods of T, which may take any time. The error says what is invalid.
func (c converter[T]) convert(entries map[string]Entry) (conversion[T], error) {
	value, root, err := c.decode(entries)
	if err == nil {
		err = root.Validate(value)
	}
	if err != nil {
		return conversion[T]{}, err
	}
	twin, _, err := c.decode(entries)
	// Only now does the document have the text that lies beneath keys and that the type has used.
	return conversion[T]{value, root.Plain(), twin}, err
}

func (c converter[T]) decode(entries map[string]Entry) (*T, *document.Node, error) {
	root := c.document(entries)
	value, err := document.Clone(c.base)
	// Without keys, the document is an empty object, which would not fit a default such as a number.
	if err == nil && (len(entries) > 0 || !c.hasBase) {
		err = root.Decode(&value)
	}
	return &value, root, err
}

func (c converter[T]) document(entries map[string]Entry) *document.Node {
	stored, defaults := make(map[string]*document.Node, len(entries)), map[string]*document.Node{}
	for name, entry := range entries {
		stored[name] = entry.node()
	}
	for name, entry := range c.defaults {
		entry.Key = ""
		defaults[name] = entry.node()
	}
	upper := document.Build(c.key, stored)
	if len(defaults) == 0 {
		return upper
	}
	return document.Merge(document.Build("", defaults), upper)
}

package kvs

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// defaultEntries returns the entries for a map of defaults, or nil without defaults.
func defaultEntries(prefix string, defaults any) (map[string]Entry, error) {
	if defaults == nil {
		return nil, nil
	}
	if !isMapOfNames(defaults) {
		return nil, fmt.Errorf("kvs: the defaults must be a map from names to values, not %T", defaults)
	}
	entries := map[string]Entry{}
	for values := reflect.ValueOf(defaults).MapRange(); values.Next(); {
		name := values.Key().String()
		if slices.Contains(strings.Split(name, "/"), "") {
			return nil, fmt.Errorf(`kvs: the default %q needs a name such as "db/host"`, name)
		}
		entry, err := newEntry(keyBelow(prefix, name), values.Value().Interface())
		if err != nil {
			return nil, fmt.Errorf("%w (the default %q)", err, name)
		}
		entries[name] = entry
	}
	return entries, nil
}

func isMapOfNames(value any) bool {
	t := reflect.TypeOf(value)
	return t.Kind() == reflect.Map && t.Key().Kind() == reflect.String
}

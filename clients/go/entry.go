package kvs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"kalzu.dev/kvs/internal/document"
)

const jsonType = "application/json"

// Version identifies a write.
type Version struct {
	UUID string `json:"uuid"`
	// Timestamp is in Unix milliseconds.
	Timestamp int64 `json:"timestamp"`
}

// Blob is a value that is stored as bytes instead of JSON.
type Blob struct {
	ContentType string `json:"content_type,omitempty"`
	Bytes       []byte `json:"data_base64"`
}

// Entry is a key with its value, which is either in JSON or in Blob.
type Entry struct {
	Key string `json:"key"`
	Version
	// Expires is in Unix milliseconds, or 0 for never. [Client.Get] and batches do not report it.
	Expires int64           `json:"expires,omitempty"`
	JSON    json.RawMessage `json:"data,omitempty"`
	Blob
}

// Decode converts the value into target. Numbers in an interface become [json.Number], and so keep their digits.
//
// Text, which is any Blob in UTF-8 without a NUL, goes into a string as it is, and is parsed as JSON for other types. Any Blob goes
// into a []byte. A *any takes only JSON, so that its error tells JSON from bytes. [Entry.Plain] takes both.
// A value that is a number or boolean also fits a string. Null is treated as by encoding/json.
func (e Entry) Decode(target any) error {
	var err error
	if _, isUntyped := target.(*any); e.JSON != nil {
		err = e.decodeJSON(target)
	} else if isUntyped || !e.hasBlob() {
		return fmt.Errorf("kvs: %q has no JSON value", e.Key)
	} else {
		err = document.Bytes("", e.Bytes).Lenient().DecodeAt(e.Key, target)
	}
	if err != nil {
		return fmt.Errorf("kvs: the value of %q: %w", e.Key, err)
	}
	return nil
}

func (e Entry) decodeJSON(target any) error {
	decoder := json.NewDecoder(bytes.NewReader(e.JSON))
	decoder.UseNumber()
	err := decoder.Decode(target)
	// As in Bind, a duration may be a string such as "30s", and a string may be stored as a number.
	if err != nil && e.node().MayMend(err) && e.node().Lenient().Decode(target) == nil {
		return nil
	}
	return err
}

// Plain returns the value without a type: JSON as [Entry.Decode] parses it, text as a string, and other bytes as a []byte.
// It is nil for an entry without a value.
func (e Entry) Plain() any {
	if e.JSON == nil && !e.hasBlob() {
		return nil
	}
	return e.node().Plain()
}

func (e Entry) hasBlob() bool { return e.Bytes != nil || e.ContentType != "" }

func (e Entry) hasExpired(now time.Time) bool { return e.Expires != 0 && e.Expires <= now.UnixMilli() }

func (e Entry) node() *document.Node {
	if e.JSON != nil {
		return document.JSON(e.Key, e.JSON)
	}
	return document.Bytes(e.Key, e.Bytes)
}

// newEntry returns the entry that a put of the value leads to, without a version.
func newEntry(key string, value any) (Entry, error) {
	blob, err := encode(value)
	if err != nil || blob.ContentType != jsonType {
		return Entry{Key: key, Blob: blob}, err
	}
	if !json.Valid(blob.Bytes) {
		return Entry{}, fmt.Errorf("kvs: the value of %q is not valid JSON", key)
	}
	return Entry{Key: key, JSON: blob.Bytes}, nil
}

// Child is a direct child of a prefix.
type Child struct {
	Name        string `json:"name"`
	Key         string `json:"key"`
	HasValue    bool   `json:"value"`
	HasChildren bool   `json:"children"`
}

// Revision is a version in the history of a key.
type Revision struct {
	Version
	Op      Op   `json:"op"`
	Current bool `json:"current"`
}

func encode(value any) (Blob, error) {
	switch value := value.(type) {
	case []byte:
		return encode(Blob{Bytes: value})
	case Blob:
		return Blob{cmp.Or(value.ContentType, "application/octet-stream"), append([]byte{}, value.Bytes...)}, nil
	}
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		return Blob{}, fmt.Errorf("kvs: %w", err)
	}
	return Blob{jsonType, bytes.TrimSpace(text.Bytes())}, nil
}

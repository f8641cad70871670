package kvs

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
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

// Decode parses a JSON value into target. Numbers in an interface become [json.Number], and so keep their digits.
func (e Entry) Decode(target any) error {
	if e.JSON == nil {
		return fmt.Errorf("kvs: %q has no JSON value", e.Key)
	}
	decoder := json.NewDecoder(bytes.NewReader(e.JSON))
	decoder.UseNumber()
	if err := decoder.Decode(target); err != nil {
		return fmt.Errorf("kvs: the value of %q: %w", e.Key, err)
	}
	return nil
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

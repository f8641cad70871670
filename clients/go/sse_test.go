package kvs

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func parseInChunks(text []byte, size int) (events []event) {
	var parser parser
	for chunk := range slices.Chunk(text, size) {
		events = append(events, parser.feed(chunk)...)
	}
	return events
}

func TestCompleteEventsSurviveAnyChunking(t *testing.T) {
	pieces := []string{"a", " ", ":", "\n", "ä", "\u2028", "data: ", "🧦"}
	for seed := range uint64(2000) {
		random := rand.New(rand.NewPCG(seed, 0))
		text, want := "", []event{}
		for id := range random.IntN(5) {
			data := ""
			for range random.IntN(12) {
				data += pieces[random.IntN(len(pieces))]
			}
			want = append(want, event{"put", fmt.Sprint(id), []byte(data)})
			text += fmt.Sprintf(": hi\nevent: put\nid:%d\ndata: %s\n\n", id, strings.ReplaceAll(data, "\n", "\ndata: "))
		}
		text = strings.ReplaceAll(text+"id: incomplete\n", "\n", []string{"\n", "\r\n"}[seed%2])
		if got := parseInChunks([]byte(text), 1+random.IntN(40)); fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
			t.Fatalf("seed %d: got %q, want %q", seed, got, want)
		}
	}
}

func FuzzEvents(f *testing.F) {
	f.Add([]byte("event: put\r\nid: 1\ndata: {\"key\":\"a\",\ndata: \"order\":\"1\"}\n\n:\n\n"), uint8(3))
	f.Fuzz(func(t *testing.T, text []byte, size uint8) {
		whole, chunked := parseInChunks(text, len(text)+1), parseInChunks(text, int(size)+1)
		if fmt.Sprintf("%q", whole) != fmt.Sprintf("%q", chunked) {
			t.Fatalf("%q as a whole, but %q in chunks", whole, chunked)
		}
		var s stream
		for _, event := range whole {
			if change, err := s.decode(event); err != nil && change.Op != "" {
				t.Fatalf("%q is both a change and an error", event)
			}
		}
	})
}

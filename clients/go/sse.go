package kvs

import "bytes"

// event is a block of a stream of server-sent events. A heartbeat has no fields.
type event struct {
	name, id string
	data     []byte
}

// parser splits a stream, whose lines end with LF or CRLF, into events.
type parser struct {
	line    []byte
	pending event
}

// feed returns the events that the chunk completes.
func (p *parser) feed(chunk []byte) (events []event) {
	for {
		part, rest, isComplete := bytes.Cut(chunk, []byte("\n"))
		p.line, chunk = append(p.line, part...), rest
		if !isComplete {
			return events
		}
		line := bytes.TrimSuffix(p.line, []byte("\r"))
		field, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(field) {
		case "event":
			p.pending.name = string(value)
		case "id":
			p.pending.id = string(value)
		case "data":
			p.pending.data = append(append(p.pending.data, value...), '\n')
		}
		if len(line) == 0 {
			p.pending.data = bytes.TrimSuffix(p.pending.data, []byte("\n"))
			events, p.pending = append(events, p.pending), event{}
		}
		p.line = nil
	}
}

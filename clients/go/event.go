package kvs

import (
	"encoding/json"
	"math"
	"time"
)

// decode returns the change that an event stands for, or an empty one.
func (s *stream) decode(e event) (Change, error) {
	switch op := Op(e.name); op {
	case OpPut, OpDelete, OpExpire:
		s.isSettled = false
		return s.decodeChange(e.data)
	case OpReset:
		s.isSettled, s.orders = false, orders{}
		s.load.noteReset(e.data)
		return Change{Op: op}, nil
	case opMetadata, opRights, opUnchanged:
		return Change{Op: op}, nil
	case OpCaughtUp, opSettled, "cut-off", "stale":
		var data signal
		if err := json.Unmarshal(e.data, &data); err != nil {
			return Change{}, err
		}
		return s.decodeSignal(op, data), nil
	case "in-contact":
		s.cutOffAt = time.Time{}
	case "fresh":
		s.staleAt = time.Time{}
	}
	// A heartbeat confirms the content only if no change has followed the last mark.
	if s.isSettled {
		return Change{Op: opSettled}, nil
	}
	return Change{}, nil
}

// signal is the data of an event about the stream or its node.
type signal struct {
	// A caught-up has this only if it is false.
	Whole   *bool
	Behind  bool
	Lacks   *span
	Seconds uint32
	// The time of the node in Unix milliseconds, or 0.
	Now int64
	// The ids of the open roll calls.
	Calls []string
}

func (s *stream) decodeSignal(op Op, data signal) Change {
	if data.Now != 0 {
		s.nodeTime, s.nodeTimeAt = time.UnixMilli(data.Now), time.Now()
	}
	isWhole := data.Whole == nil || *data.Whole
	switch op {
	case OpCaughtUp:
		s.needsSession, s.isSettled, s.load.lacks, s.isUnproven = false, isWhole, data.Lacks, !isWhole
		// Not every cursor shows a node which writes it lacks.
		if data.Behind && data.Lacks == nil {
			s.load.lacks = &span{0, math.MaxInt64}
		}
	case opSettled:
		if s.isSettled = isWhole; !isWhole {
			op = opLagging
		} else {
			s.calls = data.Calls
		}
	case "stale":
		s.staleAt, op = time.Now().Add(-time.Duration(data.Seconds)*time.Second), ""
	default:
		s.cutOffAt, op = time.Now().Add(-time.Duration(data.Seconds)*time.Second), ""
	}
	return Change{Op: op}
}

func (s *stream) decodeChange(text []byte) (Change, error) {
	var data struct {
		Change
		Order string
	}
	if err := json.Unmarshal(text, &data); err != nil {
		return Change{}, err
	}
	if !s.orders.isNew(data.Change, data.Order) {
		return Change{Op: opListed, Entry: Entry{Key: data.Key}}, nil
	}
	// JSON with a carriage return arrives as bytes.
	if data.ContentType == jsonType {
		data.JSON, data.Blob = data.Bytes, Blob{}
	}
	return data.Change, nil
}

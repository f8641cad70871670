package kvs

import (
	"os"
	"strconv"
	"time"
)

// speedup is above 1 only in the conformance suite, whose README explains it.
var speedup, _ = strconv.Atoi(os.Getenv("KVS_CONFORMANCE_SPEEDUP"))

// paced returns the length of a pause. A limit for a response is no pause, since a busy machine needs all of it.
func paced(pause time.Duration) time.Duration { return pause / time.Duration(max(speedup, 1)) }

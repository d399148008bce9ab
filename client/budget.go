package client

import (
	"sync"
	"time"
)

const (
	budgetTokens     = 100 // a retry costs one
	successTokens    = 0.1
	tokensEachSecond = 1
)

// budget limits the retries of all calls of a client, so that a cluster that fails under load does not get more load.
type budget struct {
	mu    sync.Mutex
	spent float64
	at    time.Time // of the latest refill
}

// spend takes the token for one retry, and reports whether there was one.
func (b *budget) spend() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	b.spent, b.at = max(b.spent-now.Sub(b.at).Seconds()*tokensEachSecond, 0), now
	if b.spent+1 > budgetTokens {
		return false
	}
	b.spent++
	return true
}

// reward returns a part of a token after a success.
func (b *budget) reward() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent = max(b.spent-successTokens, 0)
}
